// Keeps the page live. The server sends the screen when it has changed, and morph changes only the nodes that differ,
// so that focus, scroll and a half-typed reason stay.
"use strict";

const silenceMaxMs = 15000, retryMs = 2000;
const page = document.getElementById("page"), lost = document.getElementById("lost");
let stream = null, heard = Date.now(), opened = 0;

const keyOf = node => node.dataset?.key;
const same = (a, b) => a.nodeName === b.nodeName && keyOf(a) === keyOf(b);

// An element with data-key never turns into another one: a button that has the focus keeps its subject.
function morph(old, fresh) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const {name, value} of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  let at = old.firstChild;
  const drop = () => { const gone = at; at = at.nextSibling; gone.remove(); };
  for (const node of [...fresh.childNodes]) {
    let match = at;
    if (keyOf(node) !== undefined) while (match && !same(match, node)) match = match.nextSibling;
    if (!match || !same(match, node)) {
      old.insertBefore(node, at);
      continue;
    }
    while (at !== match) drop();
    morph(at, node);
    at = at.nextSibling;
  }
  while (at) drop();
}

function close() {
  stream?.close();
  stream = null;
}

function fail() {
  close();
  if (!lost.hidden) return;
  lost.textContent = `${location.host} does not answer. This picture is from ${new Date(heard).toLocaleTimeString()}. Trying again. You can also open the page of another node, or run quiesce ui.`;
  lost.hidden = false;
}

function receive(event) {
  heard = Date.now();
  lost.hidden = true;
  const html = JSON.parse(event.data);
  if (html) morph(page, new DOMParser().parseFromString(html, "text/html").getElementById("page"));
  if (!page.hasAttribute("data-live")) close();
}

// A hidden tab has no stream, because a browser opens only six connections to a node.
function watch() {
  if (document.hidden || !page.hasAttribute("data-live")) return close();
  if (stream && Date.now() - Math.max(heard, opened) > silenceMaxMs) fail();
  if (stream) return;
  stream = new EventSource(opened ? address : first);
  opened = Date.now();
  stream.onmessage = receive;
  stream.onerror = fail;
}

// The result of an action is said once: not again after a reload, or in a copied link.
const first = new URL(location), address = new URL(location);
address.searchParams.delete("done");
if (first.searchParams.has("done")) history.replaceState(null, "", address);

document.addEventListener("visibilitychange", watch);
addEventListener("pagehide", close);
setInterval(watch, retryMs);
watch();

// The cluster limits a reason in bytes, whereas maxlength counts characters.
document.addEventListener("input", ({target}) => {
  if (target.name !== "reason") return;
  const isTooLong = new TextEncoder().encode(target.value).length > target.maxLength;
  target.setCustomValidity(isTooLong ? `Please shorten the reason to ${target.maxLength} bytes.` : "");
});
