// Keeps the page current while its tab is visible. Pages work without this.
// It polls, since a browser has only six connections to a host: streams would stall the seventh tab.
'use strict';

const {pulse, every} = document.body.dataset;

function put(id, text) {
  const element = document.getElementById(id);
  if (element instanceof HTMLProgressElement) element.value = Number(text);
  else if (element && element.textContent !== text) element.textContent = text; // a screen reader says each change
}

// Unlike DOMParser, this needs no exception from the policy of trusted types.
function get(address, responseType) {
  return new Promise((resolve, onerror) => {
    const request = Object.assign(new XMLHttpRequest(), {responseType, timeout: 30000, onerror, ontimeout: onerror});
    request.onload = () => resolve(request);
    request.open('GET', address);
    request.send();
  });
}

function choices() {
  return JSON.stringify([...document.querySelectorAll('main :is(details, input, select)')].map(one => one.open ?? one.value));
}

let served = choices(), gone;

// What an operator is deciding about, or copying, must not change under their hands.
function isInUse() {
  return choices() !== served || document.querySelector('main :is(input, select, button, summary):focus') || !getSelection().isCollapsed;
}

// Changes only what differs, so that the focus stays.
function morph(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
  if (!(old instanceof Element)) return;
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const {name, value} of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const children = [...fresh.childNodes];
  children.forEach((child, i) => old.childNodes[i] ? morph(old.childNodes[i], child) : old.append(child));
  while (old.childNodes[children.length]) old.lastChild.remove();
}

async function refresh() {
  const {status, response: fresh} = await get(location.href, 'document');
  if (status === 404) return put('news', gone = 'Changed: it is not there any more');
  if (status !== 200 || !fresh.body.dataset.every) throw new Error('no page');
  if (isInUse()) return;
  for (const part of ['title', 'nav', 'main', 'footer']) morph(document.querySelector(part), fresh.querySelector(part));
  document.body.dataset.pulse = fresh.body.dataset.pulse;
  served = choices();
}

async function askForNews() {
  for (const [id, text] of Object.entries((await get(document.body.dataset.pulse, 'json')).response)) put(id, text);
}

async function watch() {
  for (let shown = Date.now(); !gone;) {
    await new Promise(resume => setTimeout(resume, 2000));
    if (document.hidden) continue;
    try {
      if (every && !isInUse() && Date.now() - shown >= every * 1000) {
        await refresh();
        shown = Date.now();
      } else {
        await askForNews();
      }
    } catch {
      put('news', 'No answer: may be out of date');
    }
  }
}

if (pulse) watch();
