// Everything works without this. It shows times by the reader's clock, asks before what cannot be taken back, and renews what is marked as live.
"use strict";

const EVERY_MS = 5000;
const STEP_EVERY_MS = 1000; // time to read how far it is, and to stop it

const pause = (ms) => new Promise((wake) => setTimeout(wake, ms));
const parsed = async (answer) => new DOMParser().parseFromString(await answer.text(), "text/html");

function localTimes(root) {
  for (const time of root.querySelectorAll("time[datetime]")) {
    const at = new Date(time.dateTime);
    if (Number.isNaN(at.getTime()) || time.title) continue;
    time.title = time.textContent;
    time.textContent = at.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });
  }
}

async function renew(part) {
  if (document.hidden || part.contains(document.activeElement)) return;
  const answer = await fetch(part.dataset.live, { headers: { "X-Refresh": "1" }, credentials: "same-origin" });
  if (!answer.ok) return;
  const fresh = (await parsed(answer)).getElementById(part.id);
  if (!fresh) return;
  part.replaceChildren(...fresh.childNodes);
  localTimes(part);
}

async function keepFresh(part) {
  for (;;) {
    await pause(EVERY_MS);
    try { await renew(part); } catch { /* the next time */ }
  }
}

// One step of what is done to many. The page stays, so that its button to stop can be reached; false when it is over.
async function step(form) {
  const answer = await fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)) });
  if (!answer.ok) throw new Error(answer.statusText);
  const page = await parsed(answer);
  document.getElementById("so-far").replaceChildren(...page.getElementById("so-far").childNodes);
  document.getElementById("refused").append(...page.getElementById("refused").childNodes);
  const next = page.querySelector("form[data-go-on]");
  for (const field of next?.querySelectorAll("[type=hidden]") ?? []) form.elements[field.name].value = field.value;
  return next !== null;
}

// Step by step until it is over, somebody stops it, or a step fails: then a person may go on.
async function goOn(form) {
  const [further, stop] = form.querySelectorAll("button");
  const stopped = new Promise((wake) => stop.addEventListener("click", () => wake("stopped")));
  further.disabled = true;
  stop.hidden = false;
  try {
    while (await Promise.race([pause(STEP_EVERY_MS), stopped]) !== "stopped") {
      if (!await step(form)) return form.remove();
    }
  } catch { /* the page still says how far it came */ }
  further.disabled = false;
  stop.disabled = true;
}

document.addEventListener("submit", (event) => {
  const question = event.target.dataset.confirm;
  if (question && !window.confirm(question)) event.preventDefault();
});
document.addEventListener("click", (event) => {
  if (event.target.closest("[data-print]")) window.print();
});
localTimes(document);
for (const button of document.querySelectorAll("[data-print]")) button.hidden = false;
for (const form of document.querySelectorAll("form[data-go-on]")) goOn(form);
for (const part of document.querySelectorAll("[data-live]")) keepFresh(part);
