// marimo puts each widget into a shadow root. The document then names only the root's host as focused or selected.

/** Return the element that has the keyboard's focus. Use this in place of `document.activeElement`. */
export function focusedElement(): Element | null {
  let focused = document.activeElement;
  while (focused?.shadowRoot?.activeElement) focused = focused.shadowRoot.activeElement;
  return focused;
}

/** Return the selection as `element` sees it. Chromium has one for each shadow root. */
export function selectionAt(element: Element): Selection | null {
  const root = element.getRootNode() as { getSelection?(): Selection | null };
  return root.getSelection?.() ?? getSelection();
}

/** Return the parent of an element, also of the outermost in a shadow root. */
export function parentOf(element: Element): Element | null {
  return element.parentElement ?? (element.parentNode as ShadowRoot | null)?.host ?? null;
}
