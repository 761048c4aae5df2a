// Make and change elements. Text is always set as text, so that a user's names cannot become markup.

const SVG = "http://www.w3.org/2000/svg";
const KEY_CODE_OF_S = 83;

/** A piece of the page. `update` is called for each frame while it can be seen. */
export interface Part {
  element: HTMLElement;
  update(): void;
  close?(): void;
}

type Value = string | number | boolean | null | undefined;
/** Names that begin with "on" are listeners. */
export type Attributes = Record<string, Value | ((event: never) => unknown)>;
export type Child = Node | string | false | null | undefined;

export function h<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...children: Child[]
) {
  return filled(document.createElement(tag), attributes, children);
}

export function svg<Tag extends keyof SVGElementTagNameMap>(
  tag: Tag,
  attributes: Attributes = {},
  ...children: Child[]
) {
  return filled(document.createElementNS(SVG, tag), attributes, children);
}

export function button(label: string, name: string, onclick: () => void, kind = ""): HTMLButtonElement {
  return h("button", { type: "button", class: `sw-button ${kind}`, "data-do": name, onclick }, label);
}

/** Return a paragraph that is hidden while its text is empty. */
export function optionalLine(attributes: Attributes, textNow: () => string): Part {
  const element = h("p", { ...attributes, hidden: true });
  const update = () => {
    const text = textNow();
    setText(element, text);
    setVisible(element, text !== "");
  };
  return { element, update };
}

function filled<E extends Element>(element: E, attributes: Attributes, children: Child[]): E {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice(2), value as EventListener);
    else write(element, name, value);
  }
  for (const child of children) if (child) element.append(child);
  return element;
}

function write(element: Element, name: string, value: Value): void {
  if (value === null || value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : String(value));
}

/** Keep the keys that are pressed in `root` from the notebook, where "d d" deletes the cell. Only saving passes. */
export function keepKeys(root: Element): void {
  // JupyterLab may see a key before the element does, and then looks for this attribute on the focused element.
  const mark = (element: Element) => element.setAttribute("data-lm-suppress-shortcuts", "true");
  mark(root);
  root.addEventListener("focusin", (event) => mark(event.target as Element));
  for (const kind of ["keydown", "keypress", "keyup"]) root.addEventListener(kind, (event) => event.stopPropagation());
  root.addEventListener("keydown", (event) => passSaveOn(event as KeyboardEvent, root));
}

/** Press Ctrl+S or Cmd+S again just outside `root`, where shortcuts work. The focus stays where it is. */
function passSaveOn(event: KeyboardEvent, root: Element): void {
  const { key, code, keyCode, ctrlKey, metaKey } = event;
  // JupyterLab goes by keyCode, which is also that of S on keyboards without Latin letters.
  if (keyCode !== KEY_CODE_OF_S) return;
  if (!ctrlKey && !metaKey) return;
  if (event.altKey || event.shiftKey) return;
  const travel = { bubbles: true, cancelable: true, composed: true };
  const again = new KeyboardEvent("keydown", { key, code, keyCode, ctrlKey, metaKey, ...travel });
  if (root.parentElement?.dispatchEvent(again) === false) event.preventDefault();
}

// These functions change the page only if the value is new, because most of a frame is like the one before.

function isNew(element: Element & { swWritten?: Map<string, Value> }, name: string, value: Value): boolean {
  element.swWritten ??= new Map();
  if (element.swWritten.get(name) === value) return false;
  element.swWritten.set(name, value);
  return true;
}

export function setText(element: Element, text: string): void {
  if (isNew(element, "#text", text)) element.textContent = text;
}

/** Set a text that the style may shorten; all of it is shown on hover. */
export function setLongText(element: Element, text: string): void {
  setText(element, text);
  setAttribute(element, "title", text || null);
}

export function setAttribute(element: Element, name: string, value: Value): void {
  if (isNew(element, name, value ?? null)) write(element, name, value);
}

export function setStyle(element: HTMLElement | SVGElement, name: string, value: string): void {
  if (isNew(element, `style ${name}`, value)) element.style.setProperty(name, value);
}

export function setVisible(element: Element, shown: boolean): void {
  element.toggleAttribute("hidden", !shown);
}
