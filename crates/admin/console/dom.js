// A minimal virtual DOM. Pages describe their whole content on every refresh; patching the existing elements keeps
// focus, hover and transitions. Strings only ever become text nodes, so data cannot inject markup.

const SVG = "http://www.w3.org/2000/svg";
const descriptions = new WeakMap();

/** Describes an element. `selector` is a tag with optional classes, such as "p.notice.bad". */
export function h(selector, attributes, ...children) {
  const [tag, ...classes] = selector.split(".");
  const className = [...classes, attributes.class].flat().filter(Boolean).join(" ");
  return { tag, attributes: { ...attributes, class: className || null }, children };
}

/** Makes the children of `parent` match `content`. Null and false render nothing but keep their position. */
export function render(parent, content) {
  const wanted = [content].flat(Infinity);
  wanted.forEach((description, index) => {
    const existing = parent.childNodes[index];
    const node = description?.tag ? patchElement(parent, existing, description) : patchText(existing, description);
    if (!existing) parent.append(node);
    else if (node !== existing) existing.replaceWith(node);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

function patchText(existing, value) {
  const text = value === false ? "" : String(value ?? "");
  return existing instanceof Text && existing.data === text ? existing : new Text(text);
}

function patchElement(parent, existing, description) {
  const { tag, attributes, children } = description;
  const element =
    existing?.localName === tag ? existing : document.createElementNS(tag === "svg" ? SVG : parent.namespaceURI, tag);
  const previous = descriptions.get(element)?.attributes ?? {};
  for (const name of Object.keys({ ...previous, ...attributes })) {
    if (attributes[name] !== previous[name]) setAttribute(element, name, attributes[name]);
  }
  descriptions.set(element, description);
  render(element, children);
  return element;
}

function setAttribute(element, name, value) {
  if (name.startsWith("on")) element[name] = value ?? null;
  // The content security policy forbids the style attribute, but not the style object.
  else if (name === "style") element.style.cssText = value ?? "";
  else if ((value ?? false) === false) element.removeAttribute(name);
  else element.setAttribute(name, value);
}
