/**
 * Helpers that create and update DOM elements.
 *
 * Invariant: strings always become text nodes. Neither these helpers nor their callers parse HTML,
 * so stored data cannot inject markup.
 */

type Attributes = Readonly<Record<string, string | number>>;

/** Returns an element of the static HTML by its ID, and throws if it is missing. */
export function byId(id: string): HTMLElement {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`The web UI has no element with the ID #${id}`);
  return found;
}

export function html<Name extends keyof HTMLElementTagNameMap>(
  name: Name,
  attributes: Attributes = {},
  ...children: (Node | string)[]
): HTMLElementTagNameMap[Name] {
  return fill(document.createElement(name), attributes, children);
}

export function createButton(
  label: string,
  onClick: () => void,
  attributes: Attributes = {},
): HTMLButtonElement {
  const button = html('button', { type: 'button', ...attributes }, label);
  button.addEventListener('click', onClick);
  return button;
}

export function svg<Name extends keyof SVGElementTagNameMap>(
  name: Name,
  attributes: Attributes = {},
  ...children: (Node | string)[]
): SVGElementTagNameMap[Name] {
  return fill(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, children);
}

function fill<E extends Element>(
  element: E,
  attributes: Attributes,
  children: readonly (Node | string)[],
): E {
  for (const [name, value] of Object.entries(attributes)) setAttribute(element, name, value);
  element.append(...children);
  return element;
}

/** Sets an attribute only if its value differs, to avoid a needless repaint. */
export function setAttribute(element: Element, name: string, value: string | number): void {
  const text = String(value);
  if (element.getAttribute(name) !== text) element.setAttribute(name, text);
}

/** Sets an element's text only if it differs, to avoid a needless repaint. */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

/** Sets an element's children without moving those that are in order, which would lose their focus and text selection. */
export function setChildren(parent: Element, children: readonly Element[]): void {
  const kept = new Set(children);
  for (const child of [...parent.children]) if (!kept.has(child)) child.remove();
  for (const [index, child] of children.entries()) {
    const present = parent.children[index] ?? null;
    if (present !== child) parent.insertBefore(child, present);
  }
}

/**
 * Makes a double click on a button count as one click, unless the button has the attribute `data-repeatable`. The
 * second click would repeat a change, or hit the button that has replaced the first one.
 */
export function ignoreRepeatedClicks(): void {
  const ignore = (event: MouseEvent): void => {
    const button = (event.target as Element).closest('button:not([data-repeatable])');
    if (event.detail < 2 || button === null) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener('click', ignore, { capture: true });
}
