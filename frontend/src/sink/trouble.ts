// What a table or a chart says about a run that has failed or has dropped items.

import { h, setText, setVisible } from "../console/parts/dom.js";

export interface Trouble {
  failure?: string;
  losses?: string;
}

export class TroubleLines {
  // The losses are no live region, because their numbers change with each update.
  private readonly losses = h("p", { class: "sw-sink-losses", hidden: true });
  private readonly failure = h("p", { role: "status", class: "sw-sink-failure", hidden: true });
  readonly elements = [this.failure, this.losses];
  /** The words for the state of the run once it has ended. */
  end = "run ended";

  show({ failure = "", losses = "" }: Trouble): void {
    this.end = failure ? "run failed" : "run ended";
    setText(this.failure, failure);
    setVisible(this.failure, Boolean(failure));
    setText(this.losses, losses);
    setVisible(this.losses, Boolean(losses));
  }
}
