// Optional dashboard enhancements: local time tooltips, form shortcuts, SKU suggestions, auto-refresh and bulk operation progress.
"use strict";

const REFRESH_INTERVAL_MS = 5000;
const BATCH_INTERVAL_MS = 1000; // gives the operator time to read the progress and press Stop
const SUGGEST_DELAY_MS = 120;
const DOWNLOAD_POLL_MS = 500;

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const parseHtml = async (response) => new DOMParser().parseFromString(await response.text(), "text/html");

function addTimeTooltips(root) {
  for (const time of root.querySelectorAll("time[datetime]")) {
    const at = new Date(time.dateTime);
    if (Number.isNaN(at.getTime()) || time.title) continue;
    time.title = at.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });
  }
}

const hasDraft = (section) => [...section.querySelectorAll(".comment [name=note]")].some((input) => input.value);
const isInUse = (section) => section.contains(document.activeElement) || hasDraft(section) || section.querySelector("details[open]") || !getSelection().isCollapsed;

async function refresh(section) {
  if (document.hidden || isInUse(section)) return;
  const response = await fetch(section.dataset.live, { headers: { "X-Refresh": "1" }, credentials: "same-origin" });
  if (!response.ok) return;
  const fresh = (await parseHtml(response)).getElementById(section.id);
  if (!fresh || isInUse(section)) return;
  section.replaceChildren(...fresh.childNodes);
  addTimeTooltips(section);
}

async function autoRefresh(section) {
  // The first refresh after an action comes sooner, to show what the workers did with it.
  const interval = Number(section.dataset.intervalMs ?? REFRESH_INTERVAL_MS);
  for (let delay = document.querySelector(".flash") ? 1000 : interval; ; delay = interval) {
    await sleep(delay);
    try { await refresh(section); } catch { /* retry at the next interval */ }
  }
}

// Submit one batch without reloading, so that Stop stays clickable. Return whether more batches remain.
async function submitBatch(form) {
  const response = await fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)) });
  if (!response.ok) throw new Error(response.statusText);
  const page = await parseHtml(response);
  document.getElementById("progress").replaceChildren(...page.getElementById("progress").childNodes);
  document.getElementById("failures").append(...page.getElementById("failures").childNodes);
  const next = page.querySelector("form[data-bulk]");
  for (const field of next?.querySelectorAll("[type=hidden]") ?? []) form.elements[field.name].value = field.value;
  return next !== null;
}

// Submit batches until finished, stopped or failed. The operator can then continue manually.
async function runBulkOperation(form) {
  const [resume, stop] = form.querySelectorAll("button");
  const stopped = new Promise((resolve) => stop.addEventListener("click", () => resolve("stopped")));
  resume.disabled = true;
  stop.hidden = false;
  try {
    while (await Promise.race([sleep(BATCH_INTERVAL_MS), stopped]) !== "stopped") {
      if (!await submitBatch(form)) return form.remove();
    }
  } catch { /* the page still shows the progress */ }
  resume.disabled = false;
  stop.disabled = true;
}

// A download moves parcels to another tab of the pick list. Browsers have no event for it, so the server sets a cookie.
async function reloadAfterDownload() {
  const lastDownload = () => document.cookie.match(/orderwright_download=(\w+)/)?.[1];
  const before = lastDownload();
  while (lastDownload() === before) await sleep(DOWNLOAD_POLL_MS);
  if (!document.querySelector("[name=parcel]:checked")) location.reload(); // staff may still ship their selection
}

// Update the pick list's "select all" checkbox and the count of selected parcels.
function trackSelection(all) {
  const boxes = [...all.closest("table").querySelectorAll("tbody [type=checkbox]")];
  const update = ({ target }) => {
    if (target === all) for (const box of boxes) box.checked = all.checked;
    const count = boxes.filter((box) => box.checked).length;
    all.checked = count === boxes.length;
    all.indeterminate = count > 0 && count < boxes.length;
    document.querySelector("[data-selected]").textContent = count ? `\u00a0(${count})` : "";
  };
  all.hidden = false;
  all.closest("table").addEventListener("change", update);
  window.addEventListener("pageshow", update); // the Back button restores the checkboxes
}

// Suggest products under a SKU field. Only a click, or Enter on a highlighted product, replaces what the user typed.
function suggestProducts(input, index) {
  const list = Object.assign(document.createElement("ul"), { id: `products-${index}`, className: "suggestions", role: "listbox", ariaLabel: "Products", hidden: true });
  let request;
  const highlighted = () => list.querySelector("[aria-selected=true]");
  const show = (options) => {
    list.replaceChildren(...options);
    list.hidden = options.length === 0;
    input.ariaExpanded = String(!list.hidden);
    input.removeAttribute("aria-activedescendant");
  };
  const close = () => { request?.abort(); show([]); };
  const choose = (option) => { input.value = option.dataset.sku; close(); };
  const toOption = ({ sku, name, available }, number) => {
    const option = Object.assign(document.createElement("li"), { id: `${list.id}-${number}`, role: "option" });
    const part = (tag, textContent) => Object.assign(document.createElement(tag), { textContent });
    option.dataset.sku = sku;
    option.append(part("b", sku), part("span", available === null ? "No stock record" : `${available.toLocaleString("en")} available`), part("small", name));
    option.addEventListener("click", () => choose(option));
    return option;
  };
  input.role = "combobox";
  input.ariaAutoComplete = "list";
  input.setAttribute("aria-controls", list.id);
  input.closest("label").after(list);
  close();
  list.addEventListener("mousedown", (event) => event.preventDefault()); // keeps the focus in the field
  input.addEventListener("blur", close);
  input.addEventListener("input", async () => {
    request?.abort();
    request = new AbortController();
    const { signal } = request;
    highlighted()?.removeAttribute("aria-selected");
    await sleep(SUGGEST_DELAY_MS);
    try {
      const response = await fetch(`${input.dataset.suggest}?${new URLSearchParams({ text: input.value })}`, { signal });
      show((await response.json()).map(toOption));
    } catch { if (!signal.aborted) show([]); }
  });
  input.addEventListener("keydown", (event) => {
    const current = highlighted();
    if (event.key === "Escape") close();
    if (event.key === "Enter" && current) { event.preventDefault(); choose(current); }
    if (list.hidden || !["ArrowDown", "ArrowUp"].includes(event.key)) return;
    event.preventDefault();
    const next = event.key === "ArrowDown" ? current?.nextSibling ?? list.firstChild : current?.previousSibling ?? list.lastChild;
    current?.removeAttribute("aria-selected");
    next.ariaSelected = "true";
    next.scrollIntoView({ block: "nearest" });
    input.setAttribute("aria-activedescendant", next.id);
  });
}

document.addEventListener("input", ({ target }) => {
  const radio = target.closest(".option")?.querySelector("[type=radio]");
  if (radio && (target.type === "checkbox" ? target.checked : target.value)) radio.checked = true;
});
document.addEventListener("change", ({ target }) => {
  // Refuse a large file before the browser uploads it.
  if (!target.dataset.maxBytes) return;
  const isTooLarge = target.files[0]?.size > Number(target.dataset.maxBytes);
  target.setCustomValidity(isTooLarge ? "This file is too large. Split it into smaller files." : "");
});
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.closest("input, select, textarea")) return;
  event.preventDefault();
  document.querySelector(".search input")?.focus();
});
document.addEventListener("keydown", (event) => {
  // A barcode scanner types digits and Enter. Outside a text field, send them to the search box.
  if (!/^[0-9]$/.test(event.key) || event.ctrlKey || event.metaKey || event.altKey) return;
  const search = document.querySelector(".search input");
  if (!search || event.target.closest("input:not([type=checkbox], [type=radio]), select, textarea")) return;
  search.value = "";
  search.focus();
});
document.addEventListener("click", (event) => {
  // The second half of a double click must not submit again, or confirm a page that has only just appeared.
  if (event.detail > 1 && event.target.closest("form button")) event.preventDefault();
  if (event.target.closest("[data-print]")) window.print();
});
// Escape, or a click or the focus elsewhere, closes a menu. Its section then refreshes again.
for (const type of ["click", "focusin", "keydown"]) {
  document.addEventListener(type, ({ key, target }) => {
    for (const menu of document.querySelectorAll(".menu[open]")) {
      if (key === "Escape") menu.querySelector("summary").focus();
      if (key === "Escape" || !menu.contains(target)) menu.open = false;
    }
  });
}
// The browser cannot go back to the response to a POST. When the user submits that page, its history entry therefore
// becomes the page that had the form. Until then, a reload shows the same response.
if ("answersForm" in document.body.dataset && document.referrer.startsWith(`${location.origin}/`)) {
  document.addEventListener("submit", () => history.replaceState(null, "", document.referrer));
}
addTimeTooltips(document);
for (const button of document.querySelectorAll("[data-print]")) button.hidden = false;
for (const all of document.querySelectorAll("[data-select-all]")) trackSelection(all);
document.querySelector("[data-downloads]")?.addEventListener("click", reloadAfterDownload, { once: true });
document.querySelectorAll("[data-suggest]").forEach(suggestProducts);
for (const form of document.querySelectorAll("form[data-bulk]")) runBulkOperation(form);
for (const section of document.querySelectorAll("[data-live]")) autoRefresh(section);
