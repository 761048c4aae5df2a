// The browser's side of BaseWidget. It brings the styles that fit a widget into boxes, and looks after the comm, which
// is Jupyter's channel of messages between a widget and its kernel.
//
// If a busy page needs more than 2 s to load a widget's module, anywidget 0.11 still draws the widget, but drops every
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

/** Hand messages straight to the class that anywidget builds on. On a page that is made otherwise, do nothing. */
export async function keepReceiving(model: Managed): Promise<void> {
  try {
    const whole = await model.widget_manager?.get_model(model.get("_id"));
    const own = whole && Object.getPrototypeOf(whole);
    const plain: Handler | undefined = own && Object.getPrototypeOf(own)._handle_comm_msg;
    if (plain && Object.hasOwn(own, "_handle_comm_msg")) whole?.comm?.on_msg(plain.bind(whole));
  } catch {
    // The messages take their usual way.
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
