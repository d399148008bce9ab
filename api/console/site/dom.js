// Building elements. Strings always become text nodes, so stored text never becomes markup.

/** @typedef {Node | string | number | null | undefined | false} Leaf */
/** @typedef {Leaf | Leaf[] | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: any) => unknown)>} Attributes */

/**
 * @param {Child[]} children
 * @returns {(Node | string)[]}
 */
function flat(children) {
  return children.flat(2).flatMap((c) => (c instanceof Node ? c : c || c === 0 ? String(c) : []));
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes  A function listens to the event of that name. `--name` sets a CSS variable.
 * @param {Child[]} children
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name, value);
    else if (value === false || value === undefined) continue;
    else if (name.startsWith('--') && element instanceof HTMLElement) element.style.setProperty(name, String(value));
    else element.setAttribute(name, value === true ? '' : String(value));
  }
  element.append(...flat(children));
  return element;
}

/**
 * Makes an HTML element.
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);

/**
 * Makes an SVG element.
 * @param {keyof SVGElementTagNameMap} tag
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export const svg = (tag, attributes = {}, ...children) =>
  fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

/**
 * Replaces the children of an element. If an element with an id had the focus, its successor gets it.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function put(parent, ...children) {
  const focused = parent.contains(document.activeElement) && document.activeElement?.id;
  parent.replaceChildren(...flat(children));
  if (focused) document.getElementById(focused)?.focus();
}

/**
 * Is put for content that is drawn again and again. Equal content stays, and so do selections and scroll positions.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function refresh(parent, ...children) {
  const next = /** @type {Element} */ (parent.cloneNode());
  next.append(...flat(children));
  if (!next.isEqualNode(parent)) put(parent, [...next.childNodes]);
}

/**
 * @param {string} title
 * @param {Child} note
 * @param {Child[]} children
 */
export const card = (title, note, ...children) =>
  h('section', { class: 'card' }, h('h2', {}, title), note && h('p', { class: 'note' }, note), ...children);

/**
 * One figure in large type. A figure that is not known is a dash.
 * @param {string} title
 * @param {Child} figure
 * @param {Child} note
 */
export const tile = (title, figure, note) => h('div', { class: 'tile' }, h('small', {}, title), h('b', {}, figure || '–'), h('small', {}, note));

/**
 * Makes a table. A heading that ends with # belongs to a column of numbers.
 * @param {string[]} headings
 * @param {Child[][]} rows
 */
export function table(headings, rows) {
  const kind = headings.map((text) => (text.endsWith('#') ? 'number' : undefined));
  return h('div', { class: 'scroll' }, h('table', {},
    h('thead', {}, h('tr', {}, headings.map((text, i) => h('th', { class: kind[i], scope: 'col' }, text.replace(/#$/, ''))))),
    h('tbody', {}, rows.map((row) => h('tr', {}, row.map((cell, i) => h('td', { class: kind[i] }, cell)))))));
}

/** @typedef {'good' | 'warn' | 'bad' | 'plain'} Tone */

/**
 * A word with a tone. The style sheet adds a sign, so colour is never the only one.
 * @param {Tone} tone
 * @param {Child} text
 */
export const badge = (tone, text) => h('span', { class: `badge ${tone}` }, text);

/**
 * A sentence with a tone.
 * @param {Tone} tone
 * @param {Child[]} text
 */
export const notice = (tone, ...text) => h('p', { class: `notice ${tone}` }, ...text);

/**
 * @param {string} label
 * @param {HTMLElement} control
 */
export const field = (label, control) => h('label', { class: 'field' }, h('span', {}, label), control);

/**
 * @param {Attributes} attributes
 * @param {string[]} options
 * @param {string} [chosen]
 */
export const select = (attributes, options, chosen) =>
  h('select', attributes, options.map((o) => h('option', { selected: o === chosen }, o)));

/**
 * A form that calls a function and does not leave the page.
 * @param {() => unknown} submit
 * @param {Child[]} children
 */
export const form = (submit, ...children) =>
  h('form', { class: 'row', submit: (/** @type {Event} */ e) => { e.preventDefault(); submit(); } }, ...children);

/**
 * Lines for a terminal, with a button that copies them.
 * @param {string[]} lines
 */
export function command(...lines) {
  const text = lines.join('\n');
  const copy = async (/** @type {Event} */ e) => {
    const button = /** @type {HTMLElement} */ (e.currentTarget);
    button.textContent = await navigator.clipboard.writeText(text).then(() => 'Copied', () => 'Not allowed');
  };
  return h('div', { class: 'command' }, h('pre', {}, text),
    'clipboard' in navigator && h('button', { type: 'button', class: 'quiet', click: copy }, 'Copy'));
}
