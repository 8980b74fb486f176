// The Pack page: send scans in order without reloading, and provide the keyboard shortcuts.
"use strict";
{
  const RETRY_INTERVAL_MS = 2000;
  const form = document.getElementById("pack");
  const input = form.elements.code;
  const notice = document.getElementById("pack-notice");
  const queue = [];
  let audio;

  const show = (text) => Object.assign(notice, { textContent: text, hidden: !text });

  const beep = () => {
    audio ??= new AudioContext();
    const tone = new OscillatorNode(audio, { type: "square", frequency: 180 });
    tone.connect(new GainNode(audio, { gain: 0.2 })).connect(audio.destination);
    tone.start();
    tone.stop(audio.currentTime + 0.4);
  };

  // Return whether the server answered with the page. A repeat has the same idempotency key, so it is safe.
  const send = async (entry) => {
    const body = new URLSearchParams({ action: entry.action, code: entry.code ?? "" });
    for (const [name, value] of new FormData(form)) if (name !== "code") body.append(name, value);
    const response = await fetch(form.getAttribute("action"), { method: "POST", body, signal: AbortSignal.timeout(30000) });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!page.getElementById("pack")) return false;
    for (const region of form.querySelectorAll("[data-region]")) {
      const fresh = page.getElementById(region.id);
      if (!fresh.isEqualNode(region)) region.replaceChildren(...fresh.childNodes);
    }
    if (!form.contains(document.activeElement)) input.focus();
    if (!response.ok) beep();
    return true;
  };

  const enqueue = async (entry) => {
    if (queue.push(entry) > 1) return;
    show("");
    form.ariaBusy = "true";
    for (; queue.length; queue.shift()) {
      while (!await send(queue[0]).catch(() => false)) {
        show(`Waiting for the server, with ${queue.length} ${queue.length === 1 ? "entry" : "entries"} to send. If you were signed out, sign in again in another tab. Reloading discards the scans.`);
        await new Promise((resolve) => setTimeout(resolve, RETRY_INTERVAL_MS));
        show("");
      }
    }
    form.ariaBusy = "false";
  };

  const scan = () => {
    if (input.value.trim()) enqueue({ action: "scan", code: input.value });
    input.value = "";
  };

  const print = () => {
    const frame = form.querySelector("iframe");
    if (frame.hidden) frame.src += ""; // reloading downloads the file again
    else frame.contentWindow.print();
  };

  // An action applies to the parcel that the packer sees, so it must not wait behind scans that could change the page.
  const act = (button) => {
    if (queue.length || !button) {
      show(queue.length ? "The key was ignored, because a scan is still being checked. Press it again." : "That key does nothing at this step.");
      beep();
    } else if (button.value === "print") {
      print();
    } else {
      input.value = "";
      enqueue({ action: button.value });
    }
    input.focus();
  };

  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (event.submitter?.name === "action") act(event.submitter);
    else scan();
    input.focus();
  });

  // The capture phase precedes the handlers of dashboard.js, which would send a scan to the search box.
  document.addEventListener("keydown", (event) => {
    const { key, target } = event;
    if (event.ctrlKey || event.metaKey || event.altKey || target.closest(".search")) return;
    if (["F2", "F4", "F9", "Escape"].includes(key)) {
      event.preventDefault();
      if (key === "Escape" && input.value) input.value = "";
      else if (!event.repeat) act(form.querySelector(`[aria-keyshortcuts=${key}]`));
    } else if (key === "Tab" && target === input && input.value) { // some scanners end a code with Tab
      event.preventDefault();
      scan();
    } else if (key === "Enter" && target !== input && target.matches("#pack :is(button, input)")) {
      event.preventDefault(); // a scanner's Enter must never press a button
      input.focus();
    } else if (key.length === 1 && key !== " " && !target.matches("input")) {
      event.stopPropagation();
      input.focus();
    }
  }, { capture: true });

  // A label in a PDF viewer can take the focus, and would then swallow the next scan.
  form.addEventListener("load", () => { if (document.activeElement.matches("iframe")) input.focus(); }, { capture: true });
  window.addEventListener("blur", () => setTimeout(() => { if (document.activeElement.matches("iframe")) input.focus(); }));
  input.focus();
}
