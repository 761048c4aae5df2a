// What the console needs of a widget's model, without a notebook and its widget manager.

import { type Kernel, KernelMessage } from "@jupyterlab/services";
import { askKernel } from "./server.js";

export interface Opened {
  model: string;
  state: Record<string, unknown>;
  binary: Record<string, string>;
}

type Listener = (...values: unknown[]) => void;

export class Model {
  private listeners = new Map<string, Set<Listener>>();
  private sent: Promise<unknown> = Promise.resolve();

  constructor(
    private kernel: Kernel.IKernelConnection,
    private opened: Opened,
  ) {
    kernel.iopubMessage.connect((_, message) => this.receive(message));
    kernel.statusChanged.connect((_, status) => {
      if (["restarting", "autorestarting", "dead"].includes(status)) this.emit("comm:close");
    });
  }

  receive(message: KernelMessage.IIOPubMessage): void {
    if (message.header.msg_type === "shutdown_reply") this.emit("comm:close");
    if (!KernelMessage.isCommMsgMsg(message) || message.content.comm_id !== this.opened.model) return;
    const { method, content } = message.content.data;
    if (method === "custom") this.emit("msg:custom", content, (message.buffers ?? []).map(viewOf));
  }

  get(name: string): unknown {
    const { state, binary } = this.opened;
    return name in binary ? viewOf(Uint8Array.from(atob(binary[name]), (byte) => byte.charCodeAt(0))) : state[name];
  }

  on(event: string, listener: Listener): void {
    this.listeners.set(event, (this.listeners.get(event) ?? new Set<Listener>()).add(listener));
  }

  off(event: string, listener: Listener): void {
    this.listeners.get(event)?.delete(listener);
  }

  /** Send messages in order. They go by the server, because there they do not wait for a cell. */
  send(content: object): void {
    this.sent = this.sent
      .then(() => askKernel(this.kernel.id, { do: "send", model: this.opened.model, content }))
      .catch(() => this.emit("comm:close"));
  }

  private emit(event: string, ...values: unknown[]): void {
    for (const listener of this.listeners.get(event) ?? []) listener(...values);
  }
}

function viewOf(bytes: ArrayBuffer | ArrayBufferView): DataView {
  return ArrayBuffer.isView(bytes)
    ? new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    : new DataView(bytes);
}
