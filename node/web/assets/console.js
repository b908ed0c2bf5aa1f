// Optional behavior. Every page can be read without this script.

/** @param {string} selector @param {(element: HTMLElement) => void} use @param {ParentNode} within */
const each = (selector, use, within = document) => {
  for (const element of within.querySelectorAll(selector)) use(/** @type {HTMLElement} */ (element));
};

/** @param {string} tag @param {Record<string, string>} attributes @param {(Node | string)[]} children */
const make = (tag, attributes, ...children) => {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
};

/** @param {string} address @param {RequestInit} [request] */
const read = async (address, request) => {
  const answer = await fetch(address, request);
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  return { answer, page };
};

/** Debounces a function. @param {number} delay @param {() => void} work */
const later = (delay, work) => {
  let waiting = 0;
  return () => {
    clearTimeout(waiting);
    waiting = setTimeout(work, delay);
  };
};

// --- Keyboard ---

const isTyping = (/** @type {Element} */ element) => element.closest("input:not([type=checkbox]), textarea, select") !== null;

/** Goes to the link before or after the one in focus. @param {string} selector @param {number} step */
function step(selector, step) {
  const links = [...document.querySelectorAll(selector)];
  const place = links.findIndex((link) => link === document.activeElement || link.closest("tr")?.contains(document.activeElement));
  const next = links[place < 0 ? (step > 0 ? 0 : links.length - 1) : place + step];
  if (next instanceof HTMLElement) next.focus();
  return next !== undefined;
}

addEventListener("keydown", (event) => {
  const target = /** @type {HTMLElement} */ (event.target);
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
  if (target.closest(".search")) {
    if (event.key === "Escape") document.querySelector(".found")?.remove();
    const way = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (way && step(".found a", way)) event.preventDefault();
    return;
  }
  if (event.key === "Escape") each("details.menu[open]", (menu) => menu.removeAttribute("open"));
  if (isTyping(target)) return;
  if (event.key === "/") /** @type {HTMLElement | null} */ (document.querySelector("[data-focus='/']"))?.focus();
  else if (event.key === "j") step("#main tbody td:not(.select) a:first-of-type", 1);
  else if (event.key === "k") step("#main tbody td:not(.select) a:first-of-type", -1);
  else if (event.key === "x") /** @type {HTMLElement | null} */ (target.closest("tr")?.querySelector(".select input"))?.click();
  else return;
  event.preventDefault();
});

// --- Search from anywhere ---

const search = /** @type {HTMLInputElement | null} */ (document.querySelector("[data-focus='/']"));

const suggest = later(200, async () => {
  const text = search?.value.trim() ?? "";
  document.querySelector(".found")?.remove();
  if (!search?.form || text.length < 2) return;
  const { answer, page } = await read(`${search.form.action}?q=${encodeURIComponent(text)}`);
  if (search.value.trim() !== text || document.querySelector(".found")) return;
  const found = make("div", { class: "found card" });
  if (answer.redirected) found.append(make("ul", { class: "lines" }, make("li", {}, make("a", { href: answer.url }, text))));
  else found.append(...page.querySelectorAll("[data-results] .lines"));
  if (found.childElementCount > 0) search.form.append(found);
});
search?.addEventListener("input", suggest);

// --- Single sign-on ---

// An identity provider asks for these addresses before it issues the values of the other fields.
each("[data-sign-on]", (address) => {
  const form = /** @type {HTMLFormElement} */ (address.closest("form"));
  const name = /** @type {HTMLInputElement} */ (form.elements.namedItem("name"));
  const url = /** @type {HTMLInputElement} */ (form.elements.namedItem("console_url"));
  url.value ||= location.origin;

  const show = () => {
    address.textContent = `${url.value.replace(/\/+$/, "")}/console/sign-in/${name.value || "NAME"}/${address.dataset.signOn}`;
  };
  form.addEventListener("input", show);
  show();
});

// --- Buttons ---

addEventListener("click", async (event) => {
  const target = /** @type {HTMLElement} */ (event.target);
  if (!target.closest(".search")) document.querySelector(".found")?.remove();
  each("details.menu[open]", (menu) => menu.toggleAttribute("open", menu.contains(target)));
  const copy = /** @type {HTMLElement | null} */ (target.closest("[data-copy], [data-triage-command]"));
  if (copy) {
    await navigator.clipboard?.writeText(copy.dataset.copy ?? triageCommand(copy) ?? "");
    copy.classList.add("copied");
    setTimeout(() => copy.classList.remove("copied"), 1500);
  }
  const line = Number(/** @type {HTMLElement | null} */ (target.closest("[data-line]"))?.dataset.line);
  const text = document.querySelector("textarea[name=document]");
  if (line && text instanceof HTMLTextAreaElement) {
    const lines = text.value.split("\n");
    const begin = lines.slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
    text.focus();
    text.setSelectionRange(begin, begin + (lines[line - 1]?.length ?? 0));
    text.scrollTop = (text.scrollHeight / lines.length) * Math.max(0, line - 6);
  }
  const menu = target.closest("[data-menu]");
  if (menu) menu.setAttribute("aria-expanded", String(document.body.classList.toggle("menu-open")));
  // Browsers without invoker commands.
  const button = /** @type {HTMLButtonElement | null} */ (target.closest("[commandfor]"));
  if (button && !("commandForElement" in HTMLButtonElement.prototype)) {
    const dialog = document.getElementById(button.getAttribute("commandfor") ?? "");
    if (dialog instanceof HTMLDialogElement) {
      if (button.getAttribute("command") === "close") dialog.close();
      else dialog.showModal();
    }
  }
});

/** Names the selected assets that are in use. */
function useWarning() {
  /** @type {string[]} */
  const names = [];
  each("tr:has([form=selection]:checked) [data-in-use]", (mark) => names.push(mark.dataset.inUse ?? ""));
  if (names.length === 0) return "";

  const more = names.length > 5 ? ` and ${names.length - 5} more` : "";
  return `In use, for example running, pinned or released: ${names.slice(0, 5).join(", ")}${more}. Their findings will no longer be listed.\n\n`;
}

addEventListener("submit", (event) => {
  const question = /** @type {SubmitEvent} */ (event).submitter?.dataset.confirm;
  if (question && !confirm(useWarning() + question)) event.preventDefault();
});

// --- Forms ---

// Filters apply as they are changed.
each("form[data-auto]", (form) => {
  const apply = later(200, () => update(form));
  // A search field changes when it loses the focus, and a reload would then discard the click.
  if (form.dataset.auto !== "input") form.addEventListener("change", () => /** @type {HTMLFormElement} */ (form).requestSubmit());
  form.addEventListener("input", (event) => {
    if (event.target instanceof HTMLInputElement && event.target.type === "search") apply();
  });
});

/** Shows the filtered rows without reloading the page. @param {HTMLElement} form */
async function update(form) {
  const query = new URLSearchParams(/** @type {any} */ (new FormData(/** @type {HTMLFormElement} */ (form))));
  for (const [name, value] of [...query]) if (!value) query.delete(name);
  const address = `${location.pathname}?${query}`;
  history.replaceState(null, "", address);
  // The new page has no confirmation, and a different structure would replace the field being typed in.
  each("#main > [role=status]", (note) => note.remove());
  await refresh(address);
}

// The error of a rejected form would be hidden behind its dialog.
each("dialog[data-open]", (dialog) => {
  const error = document.querySelector("#main > [role=alert]");
  if (dialog.querySelector("[role=alert]:not([hidden])")) error?.remove();
  else if (error) (dialog.querySelector(".body") ?? dialog).prepend(error);
  /** @type {HTMLDialogElement} */ (dialog).showModal();
});

each("input[type=file][data-into]", (input) => {
  input.addEventListener("change", async () => {
    const { files, form, dataset } = /** @type {HTMLInputElement} */ (input);
    const field = form?.elements.namedItem(dataset.into ?? "");
    if (!files?.[0] || !(field instanceof HTMLTextAreaElement)) return;
    field.value = await files[0].text();
    field.dispatchEvent(new Event("input"));
  });
});

// A private key that is pasted by mistake stays in the browser.
each("textarea[data-public]", (element) => {
  const field = /** @type {HTMLTextAreaElement} */ (element);
  field.addEventListener("blur", () => field.setCustomValidity(""));
  field.addEventListener("input", () => {
    const isPrivate = field.value.includes("PRIVATE KEY");
    if (isPrivate) field.value = "";
    field.setCustomValidity(isPrivate ? "That was a private key. Enter the public key instead." : "");
    field.reportValidity();
  });
});

// A document selects the radio button without a value, and any other button clears the document.
each("textarea[data-selects]", (element) => {
  const field = /** @type {HTMLTextAreaElement} */ (element);
  each(`input[name=${field.dataset.selects}]`, (button) => {
    const radio = /** @type {HTMLInputElement} */ (button);
    if (radio.value) radio.addEventListener("change", () => (field.value = ""));
    else field.addEventListener("input", () => (radio.checked = true));
  }, field.form ?? document);
});

/** Quotes a word for a POSIX shell, like the template filter `shell`. @param {string} text */
const shell = (text) => (/^[\w./:@%+=,-]+$/.test(text) ? text : `'${text.replace(/\p{Cc}/gu, " ").replaceAll("'", "'\\''")}'`);

// The command under the exception form follows its fields.
each("form[data-command]", (form) => {
  form.addEventListener("input", () => {
    const fields = new FormData(/** @type {HTMLFormElement} */ (form));
    const flag = (/** @type {string} */ name) => {
      const value = String(fields.get(name) ?? "").trim();
      return value ? ` --${name} ${shell(value)}` : "";
    };
    const scope = form.querySelector("[data-flags]:checked")?.getAttribute("data-flags") ?? "";
    const text = form.dataset.command + scope + flag("expires") + flag("owner") + (flag("reason") || " --reason TEXT");
    each(".same code", (code) => (code.textContent = text));
    each(".same [data-copy]", (button) => (button.dataset.copy = text));
  });
});

// Files that are too large for a form.
each("form[data-upload]", (form) => {
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const file = /** @type {HTMLInputElement | null} */ (form.querySelector("[type=file]"))?.files?.[0];
    const button = /** @type {HTMLButtonElement | null} */ (form.querySelector("button"));
    const said = /** @type {HTMLElement | null} */ (form.querySelector("[role=alert]"));
    if (!file || !button || !said) return;
    button.disabled = true;
    const answer = await fetch(form.dataset.upload ?? "", { method: "POST", body: file }).catch(() => null);
    if (answer?.ok) return location.assign(form.dataset.next ?? "");
    const page = new DOMParser().parseFromString((await answer?.text()) ?? "", "text/html");
    said.textContent = page.querySelector("main p")?.textContent ?? "The upload failed.";
    said.hidden = button.disabled = false;
  });
});

// --- Selection and triage ---

/** Updates the selection bar. @param {HTMLInputElement} [changed] The checkbox that the user changed. */
function showSelection(changed) {
  const bar = document.querySelector("#selection");
  const all = /** @type {HTMLInputElement | null | undefined} */ (bar?.querySelector("[name=all]"));
  const page = /** @type {HTMLInputElement | null} */ (document.querySelector("[data-select-page]"));
  if (!bar || !all || !page) return;
  const rows = /** @type {HTMLInputElement[]} */ ([...document.querySelectorAll("input[form=selection]")]);
  if (changed === all || changed === page) for (const row of rows) row.checked = changed.checked;
  const count = rows.filter((row) => row.checked).length;
  if (count < rows.length) all.checked = false;
  page.checked = count === rows.length;
  page.indeterminate = count > 0 && count < rows.length;
  each("[data-selected]", (text) => (text.textContent = all.checked ? "All pages selected" : count ? `${count} selected` : ""), bar);
  each("button", (button) => button.toggleAttribute("disabled", count === 0), bar);
}

addEventListener("change", ({ target }) => {
  if (!(target instanceof HTMLInputElement)) return;
  if (target.matches("[form=selection], #selection [name=all], [data-select-page]")) showSelection(target);
  else if (target.matches("[data-previews]")) target.form?.requestSubmit(/** @type {HTMLElement} */ (target.form.querySelector("[data-preview]")));
  else if (target.matches("[data-expiry]") && target.value) each("[name=expiry][value=date]", (radio) => radio.click(), target.form ?? document);
});

addEventListener("click", ({ target }) => {
  const page = document.querySelector("[data-select-page]");
  if (!(target instanceof Element && target.closest("[data-clear]") && page instanceof HTMLInputElement)) return;
  page.checked = false;
  page.focus({ preventScroll: true });
  showSelection(page);
});

// The Back button restores checkboxes after the script has run.
addEventListener("pageshow", () => showSelection());

/**
 * Returns the filters that select exactly these rows, or null if there are none.
 * @param {string} group @param {string[]} keys @returns {Record<string, string> | null}
 */
function rowFilters(group, keys) {
  if (keys.length === 0) return {};
  if (group === "vulnerability" || group === "team") return { [group]: keys.join(",") };
  if (keys.length > 1) return null;
  if (group === "asset") return { asset: keys[0] };
  const pattern = group === "upgrade" ? /^(?<package_type>[^/]+)\/(?<package>.+)@(?<package_version>.+)$/ : /^(?<asset>\S+) (?<vulnerability>\S+) (?<package_type>[^/]+)\/(?<package>.+)@(?<package_version>.+)$/;
  return pattern.exec(keys[0])?.groups ?? null;
}

/** Returns the command for the triage form, or null if no command has the same selection. @param {Element} button */
function triageCommand(button) {
  const fields = new FormData(/** @type {HTMLFormElement} */ (button.closest("form")));
  const text = (/** @type {string} */ name) => String(fields.get(name) ?? "").trim();
  const { group = "vulnerability", sort, limit, offset, ...filters } = Object.fromEntries(new URLSearchParams(text("filter")));
  const rows = rowFilters(group, fields.getAll("row").map(String));
  if (!rows) return null;
  // With `=`, booleans and values that start with a hyphen are also valid.
  const flags = (/** @type {Record<string, string>} */ values) =>
    Object.entries(values).filter(([, value]) => value).map(([name, value]) => ` ${shell(`--${name.replaceAll("_", "-")}`)}=${shell(value)}`).join("");
  const [kind, expiry] = [text("kind"), text("expiry")];
  const command = `kedgectl finding ${kind.replace("_", "-")}${flags({ ...filters, ...rows }) || " --all"}`;
  if (kind === "notify") return command + flags({ note: text("reason") });
  const expires = expiry === "never" ? expiry : expiry === "date" ? `${text("date")}T23:59:59Z` : `${expiry}d`;
  return command + flags({ scope: text("scope"), expires, justification: text("justification"), to: text("assignee"), endpoint: text("endpoint"), reason: text("reason") });
}

/** Disables the copy button, with the reason, if it cannot work. @param {HTMLElement} button */
function checkTriageCommand(button) {
  if (!navigator.clipboard) button.title = "The browser allows copying only over HTTPS.";
  else if (!triageCommand(button)) button.title = "No single command selects these rows. Select one row, or all rows.";
  button.toggleAttribute("disabled", button.title !== "");
}

/** Requests the triage page and returns its form and its error. @param {string} address @param {URLSearchParams} [body] */
async function readTriage(address, body) {
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  try {
    const { answer, page } = await read(address, body && { method: "POST", headers, body });
    if (answer.redirected) return { next: answer.url };
    const form = page.querySelector("form.triage");
    const error = form ? page.querySelector("#main > [role=alert] strong")?.textContent : (page.querySelector("main p")?.textContent ?? `The request failed with status ${answer.status}.`);
    return { form, error };
  } catch {
    const isConfirmation = body?.get("action") === "confirm";
    return { error: `kedge did not respond. ${isConfirmation ? "Check the Decisions page before you try again." : "Try again."}` };
  }
}

function openTriageDialog() {
  const close = make("form", { method: "dialog" }, make("header", {}, make("h2", {}, "Triage")), make("footer", {}, make("button", { class: "button" }, "Close")));
  const dialog = /** @type {HTMLDialogElement} */ (make("dialog", { id: "triage", "aria-label": "Triage" }, close));
  dialog.addEventListener("close", () => dialog.remove());
  document.querySelector("#main")?.append(dialog);
  dialog.showModal();
  return dialog;
}

/** Replaces the dialog's form, and keeps the focus and the text typed during the request. @param {Element} dialog @param {Element} form */
function replaceTriageForm(dialog, form) {
  const { name, value, type } = /** @type {HTMLInputElement} */ (document.activeElement);
  const [typed, reason] = [dialog, form].map((it) => it.querySelector("textarea"));
  if (typed && reason) reason.value = typed.value;
  dialog.replaceChildren(form);
  each("[data-triage-command]", checkTriageCommand, form);
  const selector = `[name="${CSS.escape(name ?? "")}"]${["radio", "submit"].includes(type) ? `[value="${CSS.escape(value)}"]` : ""}`;
  const focused = /** @type {HTMLElement | null} */ (form.querySelector(`${selector}:not([type=hidden], [data-preview], :disabled)`));
  (focused ?? reason)?.focus();
}

let triageRequestCount = 0;
let isConfirming = false;

/** Shows the triage page in a dialog over the list. @param {string} address @param {URLSearchParams} [body] */
async function showTriage(address, body) {
  if (isConfirming) return;
  const [number, previous] = [++triageRequestCount, document.querySelector("#triage")];
  const isConfirmation = (isConfirming = body?.get("action") === "confirm");
  const { next, form, error } = await readTriage(address, body);
  // Confirming stays blocked until the next page has loaded.
  if (next) return location.assign(next);
  if (isConfirmation) isConfirming = false;
  // A closed dialog opens again only to report that the decision failed.
  if (number !== triageRequestCount || (previous && !previous.isConnected && !isConfirmation)) return;
  const dialog = document.querySelector("#triage") ?? openTriageDialog();
  if (form) replaceTriageForm(dialog, form);
  dialog.querySelector("form > [role=alert]")?.remove();
  if (!error) return;
  const note = make("p", { class: "note bad", role: "alert" }, error);
  dialog.querySelector("header")?.after(note);
  note.scrollIntoView({ block: "nearest" });
}

addEventListener("submit", (event) => {
  const form = /** @type {HTMLFormElement} */ (event.target);
  const address = form.getAttribute("action") ?? "";
  if (!address.endsWith("/findings/triage") || !form.matches("#selection, #triage form")) return;
  event.preventDefault();
  showTriage(address, new URLSearchParams(/** @type {any} */ (new FormData(form, event.submitter))));
});

addEventListener("click", (event) => {
  const link = /** @type {Element} */ (event.target).closest("a[data-triage], #triage [data-cancel]");
  if (!(link instanceof HTMLAnchorElement) || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  if (link.matches("[data-triage]")) showTriage(link.href);
  else link.closest("dialog")?.close();
});

// The Back button can restore a page whose decision is already made.
addEventListener("pageshow", () => {
  if (isConfirming) document.querySelector("#triage")?.remove();
  isConfirming = false;
});

// --- Columns ---

/** Adds the menu that hides columns. The choice is stored in this browser. @param {HTMLElement} place */
function showColumns(place) {
  const table = place.closest(".card")?.querySelector("table");
  if (!table) return;
  const key = `hidden columns ${place.dataset.columns}`;
  const hidden = new Set(localStorage.getItem(key)?.split(" "));
  // The first column names the row.
  const heads = /** @type {HTMLTableCellElement[]} */ ([...table.querySelectorAll("th[data-column]")]).slice(1);
  const choices = heads.map((head) => {
    const name = head.dataset.column ?? "";
    const box = /** @type {HTMLInputElement} */ (make("input", { type: "checkbox" }));
    const apply = () => each(`tr > :nth-child(${head.cellIndex + 1})`, (cell) => cell.toggleAttribute("hidden", !box.checked), table);
    box.checked = !hidden.has(name);
    box.addEventListener("change", () => {
      if (box.checked) hidden.delete(name);
      else hidden.add(name);
      localStorage.setItem(key, [...hidden].join(" "));
      apply();
    });
    apply();
    return make("label", { class: "tick" }, box, head.textContent?.split(",")[0].trim() ?? "");
  });
  place.replaceChildren(make("details", { class: "menu columns" }, make("summary", { class: "button small" }, "Columns"), make("div", {}, ...choices)));
}

// --- Live parts ---

/** Replaces the page's cards with their current versions. @param {string} address */
async function refresh(address) {
  const { answer, page } = await read(address);
  if (document.querySelector("#triage")) return;
  if (!answer.ok || answer.redirected) return location.assign(address);
  const [here, there] = [document, page].map((it) => /** @type {Element} */ (it.querySelector("#main")));
  if (here.children.length !== there.children.length) here.replaceWith(there);
  else {
    // Other elements stay, so that typed text is not lost.
    const parts = ":scope > .head, :scope > .note, :scope > .card, :scope > .grid, [data-part]";
    const cards = there.querySelectorAll(parts);
    here.querySelectorAll(parts).forEach((card, index) => {
      if (cards[index]) card.replaceWith(cards[index]);
    });
  }
  complete();
}

const isBusy = () =>
  document.hidden || document.querySelector("dialog[open], td.select :checked, .bulk :checked, #main details[open] form") !== null || document.activeElement?.closest("#main input, #main select, #main textarea") != null;

let seconds = 0;
// Polls pages that have no change events, while they are visible and no field has the focus.
setInterval(() => {
  const live = /** @type {HTMLElement | null} */ (document.querySelector("[data-refresh]:not([data-refresh=''])"));
  if (!live || isBusy()) return;
  seconds += 1;
  if (seconds % Number(live.dataset.refresh) === 0) refresh(location.href);
}, 1000);

let isPlanned = false;

/** Refreshes the page after a short delay, once for all events until then. */
function showNews() {
  if (isPlanned) return;
  isPlanned = true;
  setTimeout(() => {
    isPlanned = false;
    if (!isBusy()) refresh(location.href);
  }, 700);
}

/** @type {EventSource | null} */
let stream = null;
let heard = "";

/** Subscribes only while the page is visible, because a browser limits its connections to a host. */
function follow() {
  const address = document.body.dataset.stream;
  if (document.hidden || !address || !document.querySelector("[data-live]")) {
    stream?.close();
    stream = null;
    return;
  }
  if (stream) return;
  stream = new EventSource(heard ? `${address}?after=${heard}` : address);
  for (const name of ["image", "job", "data", "missed"]) stream.addEventListener(name, changed);
  stream.addEventListener("analysis", showProgress);
}

/** @param {MessageEvent} event */
function changed(event) {
  heard = event.lastEventId || heard;
  const digest = JSON.parse(event.data)?.image_digest;
  const topics = [...document.querySelectorAll("[data-live]")].flatMap((it) => it.getAttribute("data-live")?.split(" ") ?? []);
  if (event.type === "missed" || topics.includes(event.type) || topics.includes(digest)) showNews();
}

/** Progress of the latest analysis. @type {{image_digest: string, layers: {size: number, read: number, done: boolean}[]} | null} */
let progress = null;

/** @param {MessageEvent} event */
function showProgress(event) {
  heard = event.lastEventId || heard;
  progress = JSON.parse(event.data);
  drawProgress();
}

function drawProgress() {
  if (!progress) return;
  const { image_digest, layers } = progress;
  const list = document.querySelector(`[data-progress="${CSS.escape(image_digest)}"]`);
  /** @param {{size: number, read: number, done: boolean}} layer @param {number} index */
  const row = ({ size, read, done }, index) => {
    const share = done ? 1 : size ? read / size : 0;
    const bar = make("progress", { max: "1", value: String(share), "aria-label": `Layer ${index + 1}` });
    const state = done ? "read" : share ? `${Math.round(share * 100)} %` : "waiting";
    return make("li", {}, make("span", {}, `Layer ${index + 1}`), bar, make("span", { class: "faint" }, `${size ? `${(size / 1e6).toFixed(1)} MB, ` : ""}${state}`));
  };
  list?.replaceChildren(...layers.map(row));
}

addEventListener("visibilitychange", follow);

/** Initializes a loaded or refreshed page. */
function complete() {
  // On a phone, not all tabs fit.
  each(":is(.tabs, .settings-menu) > [aria-current]", (tab) => tab.parentElement?.scrollTo({ left: tab.offsetLeft - 40 }));
  // On a phone there is no head above the numbers.
  each("#main table.cards", (table) => {
    const heads = [...table.querySelectorAll("thead th")].map((head) => head.textContent?.trim() ?? "");
    each("tbody td.number", (cell) => cell.setAttribute("data-label", heads[/** @type {HTMLTableCellElement} */ (cell).cellIndex] ?? ""), table);
  });
  drawProgress();
  showSelection();
  each("[data-columns]", showColumns);
  each("[data-triage-command]", checkTriageCommand);
  follow();
}
complete();
