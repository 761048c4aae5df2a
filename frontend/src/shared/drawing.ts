// A console offers to draw its parts, and single widgets take that offer. Each widget has its own copy of this module,
// so they meet on the console's model. anywidget's `host.getWidget` does the same, but Colab's anywidget 0.9 lacks it.

import type { Managed } from "./comm.js";

/** Draw into the element. The result removes the view. */
export type Draw = (el: HTMLElement) => () => void;

interface Offer {
  draw: Promise<Draw>;
  make(draw: Draw): void;
}

/** Offer `draw` to the single widgets. A page without a widget manager has none. */
export async function offerDrawing(model: Managed, draw: Draw): Promise<void> {
  const whole = await model.widget_manager?.get_model(model.get("_id"));
  if (whole) offerOn(whole).make(draw);
}

/** Load the console that a trait refers to, and wait for its offer. */
export async function drawingOf(model: Managed, reference: string): Promise<Draw> {
  const whole = await model.widget_manager?.get_model(reference.replace("IPY_MODEL_", ""));
  if (!whole) throw new Error("the page does not have the console of its run");
  return offerOn(whole).draw;
}

function offerOn(whole: object): Offer {
  const holder = whole as { swOffer?: Offer };
  if (!holder.swOffer) {
    const offer = {} as Offer;
    offer.draw = new Promise((resolve) => {
      offer.make = resolve;
    });
    holder.swOffer = offer;
  }
  return holder.swOffer;
}
