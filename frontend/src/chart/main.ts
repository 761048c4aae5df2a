// The live chart of a node.

import "../shared/theme.css";
import "../sink/frame.css";
import "./chart.css";
import { keepReceiving, type Managed } from "../shared/comm.js";
import { Lease, type Model } from "../sink/lease.js";
import { library } from "./bokeh.js";
import { type About, type Answer, View } from "./view.js";

interface ChartModel extends Model<Answer> {
  get(name: "_about"): About;
}

async function render({ model, el }: { model: ChartModel & Managed; el: HTMLElement }): Promise<() => void> {
  await keepReceiving(model);
  const about = model.get("_about");
  const view = new View(
    about,
    () => library(model, about.bokeh),
    () => lease.ask(),
  );
  const lease: Lease<Answer> = new Lease(model, {
    element: view.element,
    query: () => view.query,
    show: (answer, buffers) => view.show(answer, buffers),
    lost: () => view.complain("The kernel is gone, so this chart no longer changes. Run the cell again."),
  });
  el.append(view.element);
  return () => {
    lease.close();
    view.close();
  };
}

export default { render };
