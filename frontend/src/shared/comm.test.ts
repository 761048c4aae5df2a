import { expect, test } from "vitest";
import { keepReceiving } from "./comm.js";
import { drawingOf, offerDrawing } from "./drawing.js";

type Message = { content: { data: { method?: string } } };

function managing(whole: object) {
  return { get: () => "id", widget_manager: { get_model: async () => whole } };
}

test.each([false, true])("a comm that adds handlers, as Colab's, delivers once (slow page: %s)", async (isSlow) => {
  let received = 0;
  class Plain {
    async _handle_comm_msg(message: Message) {
      if (message.content.data.method) received += 1;
    }
  }
  class Any extends Plain {
    handlers = [this._handle_comm_msg.bind(this)];
    comm = { on_msg: (handler: Plain["_handle_comm_msg"]) => this.handlers.push(handler) };
    async _handle_comm_msg(message: Message) {
      if (isSlow) throw new Error("Failed to initialize model.");
      return super._handle_comm_msg(message);
    }
  }
  const whole = new Any();
  await keepReceiving(managing(whole));
  await Promise.allSettled(whole.handlers.map((handler) => handler({ content: { data: { method: "custom" } } })));
  expect(received).toBe(1);
});

test("a single widget gets the console's drawing, whichever is loaded first", async () => {
  const model = managing({});
  const draw = () => () => {};
  const early = drawingOf(model, "IPY_MODEL_id");
  await offerDrawing(model, draw);
  expect([await early, await drawingOf(model, "IPY_MODEL_id")]).toEqual([draw, draw]);
});

test("a single widget without a console fails instead of waiting", async () => {
  await expect(drawingOf({ get: () => "id" }, "IPY_MODEL_id")).rejects.toThrow("console of its run");
});
