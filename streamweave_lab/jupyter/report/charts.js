// Draw a chart of a report. A name in its legend lights up its line, and a click on the name hides the line.

async function draw(item) {
  const { model: plot } = (await Bokeh.embed.embed_item(item)).roots.find((view) => view.model.renderers);
  const keys = document.getElementById(item.target_id).parentElement.querySelectorAll(".keys button");
  const lines = plot.renderers.filter((each) => each.name);
  const light = (name) => {
    for (const line of lines) line.muted = name !== null && line.name !== name;
  };
  for (const key of keys) {
    const name = key.textContent;
    key.onpointerenter = key.onfocus = () => light(key.ariaPressed === "true" ? name : null);
    key.onpointerleave = key.onblur = () => light(null);
    key.onclick = () => {
      const isShown = key.ariaPressed !== "true";
      key.ariaPressed = String(isShown);
      for (const line of lines) if (line.name === name) line.visible = isShown;
      light(null);
    };
  }
}
