// The browser's side of BaseWidget. It brings the styles that fit a widget into boxes, and looks after the comm, which
// is Jupyter's channel of messages between a widget and its kernel.
//
// If a busy page needs more than 2 s to load a widget's module, anywidget still draws the widget, but drops every
// message to it from then on. A few charts on a slow machine are enough for that.

import "./boxes.css";

type Handler = (message: unknown) => unknown;

interface WidgetModel {
  comm?: { on_msg(handler: Handler): void };
  _handle_comm_msg?: Handler;
}

export interface Managed {
  get(name: "_id"): string;
  widget_manager?: { get_model(id: string): Promise<WidgetModel> };
}

/**
 * If anywidget drops messages, hand them straight to the class that it builds on. `initialize` must not await this.
 * Otherwise do nothing: in Colab, `on_msg` adds a handler instead of replacing it, so each message would come twice.
 */
export async function keepReceiving(model: Managed): Promise<void> {
  try {
    const whole = await model.widget_manager?.get_model(model.get("_id"));
    if (!whole || !(await dropsMessages(whole))) return;
    const plain: Handler | undefined = Object.getPrototypeOf(Object.getPrototypeOf(whole))._handle_comm_msg;
    if (plain) whole.comm?.on_msg(plain.bind(whole));
  } catch {
    // The messages take their usual way.
  }
}

/** Try a message that ipywidgets ignores. anywidget holds it until the widget is initialized, or the 2 s are over. */
async function dropsMessages(whole: WidgetModel): Promise<boolean> {
  try {
    await whole._handle_comm_msg?.({ content: { data: {} } });
    return false;
  } catch {
    return true;
  }
}

/** Tell the kernel that an output has the widget. The result tells it that this output was cleared. */
export function announce(model: { send(message: object): void }): () => void {
  const output = Math.random().toString(36).slice(2);
  const tell = (verb: string) => {
    try {
      model.send({ do: verb, output });
    } catch {
      // There is no kernel.
    }
  };
  tell("drawn");
  return () => tell("cleared");
}
