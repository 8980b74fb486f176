// Accessibility measurements of the rendered page. All <details> elements are expanded first.
const expandAll = () => document.querySelectorAll("details").forEach((element) => { element.open = true; });

// Parse any CSS color into RGBA by drawing it on a canvas. That is slow, and a page has few colors.
const canvas = document.createElement("canvas").getContext("2d", { willReadFrequently: true });
const parsedColors = {};
const parseColor = (text) => (parsedColors[text] ??= drawColor(text));
function drawColor(text) {
  canvas.clearRect(0, 0, 1, 1);
  canvas.fillStyle = text;
  canvas.fillRect(0, 0, 1, 1);
  const [red, green, blue, opacity] = canvas.getImageData(0, 0, 1, 1).data;
  return [red, green, blue, opacity / 255];
}
const blend = (above, below) => [0, 1, 2].map((i) => above[i] * above[3] + below[i] * (1 - above[3])).concat(1);

function background(element) {
  if (!element) return parseColor("Canvas");
  const own = parseColor(getComputedStyle(element).backgroundColor);
  return own[3] === 1 ? own : blend(own, background(element.parentElement));
}

// Relative luminance, as defined by WCAG 2.
function luminance([red, green, blue]) {
  const [r, g, b] = [red, green, blue].map((channel) => channel / 255).map((channel) => (channel <= 0.04045 ? channel / 12.92 : ((channel + 0.055) / 1.055) ** 2.4));
  return 0.2126 * r + 0.7152 * g + 0.0722 * b;
}
function contrast(element, textColor) {
  const below = background(element);
  const [dark, light] = [luminance(blend(parseColor(textColor), below)), luminance(below)].sort((a, b) => a - b);
  return (light + 0.05) / (dark + 0.05);
}

// Return [text, contrast ratio] for all text below the minimum ratio.
function lowContrastText(minimum) {
  expandAll();
  const violations = [];
  const measure = (text, element, textColor) => {
    const measured = contrast(element, textColor);
    if (measured < minimum) violations.push([text.trim().slice(0, 60), Math.round(measured * 100) / 100]);
  };
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const { data, parentElement } = texts.currentNode;
    if (data.trim() && parentElement.checkVisibility()) measure(data, parentElement, getComputedStyle(parentElement).color);
  }
  for (const field of document.querySelectorAll("input, select")) {
    if (!field.checkVisibility()) continue;
    measure(field.value || field.name, field, getComputedStyle(field).color);
    if (field.placeholder) measure(field.placeholder, field, getComputedStyle(field, "::placeholder").color);
  }
  return violations;
}

// List the elements that scroll horizontally, including the page itself.
function horizontalOverflow() {
  expandAll();
  const page = document.scrollingElement;
  const scrollable = [...document.body.querySelectorAll("*")].filter((element) => ["auto", "scroll"].includes(getComputedStyle(element).overflowX));
  return [page, ...scrollable].filter((element) => element.scrollWidth > element.clientWidth).map((element) => `${element.tagName} ${element.className}: ${element.scrollWidth} in ${element.clientWidth}`);
}

// Return whether the focused element is in view and has a visible outline.
function showsFocus() {
  const element = document.activeElement;
  const { outlineStyle, outlineWidth } = getComputedStyle(element);
  const { top, bottom, left, right } = element.getBoundingClientRect();
  const isInside = bottom > 0 && top < innerHeight && right > 0 && left < innerWidth && right > left;
  return isInside && outlineStyle !== "none" && parseFloat(outlineWidth) >= 2;
}
