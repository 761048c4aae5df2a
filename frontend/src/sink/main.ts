// The live table of a node.

import "../shared/theme.css";
import "./frame.css";
import "./sink.css";
import { keepReceiving, type Managed } from "../shared/comm.js";
import { Lease, type Model } from "./lease.js";
import type { Answer } from "./query.js";
import { type About, View } from "./view.js";

interface TableModel extends Model<Answer> {
  get(name: "about"): About;
  get(name: "last"): Answer;
}

async function render({ model, el }: { model: TableModel & Managed; el: HTMLElement }): Promise<() => void> {
  await keepReceiving(model);
  const view = new View(model.get("about"), () => lease.ask());
  const lease: Lease<Answer> = new Lease(model, {
    element: view.element,
    query: () => view.query,
    show: (answer) => view.show(answer),
    lost: () => view.show({ problem: "The kernel is gone, so these rows no longer change. Run the cell again." }),
  });
  lease.ended = Boolean(model.get("last").ended);
  if (lease.ended) view.show(model.get("last"));
  el.append(view.element);
  return () => lease.close();
}

export default { render };
