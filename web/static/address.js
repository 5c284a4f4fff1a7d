// The address has all that the page shows: the view, and how it is sorted, filtered and zoomed, as in
// #disks?sort=-written&filter=rack2. So it can be sent to a colleague, and the browser's buttons work.

// place is where the page is: {view, args}, with args as text by name.
export function place() {
  const [view, query] = split(location.hash.slice(1), "?");
  return { view: view || "overview", args: Object.fromEntries(new URLSearchParams(query)) };
}

function split(text, at) {
  const i = text.indexOf(at);
  return i < 0 ? [text, ""] : [text.slice(0, i), text.slice(i + 1)];
}

// link is the address of a view. Arguments that are empty are left out.
export function link(view, args = {}) {
  const query = new URLSearchParams(Object.entries(args).filter(([, v]) => v !== undefined && v !== null && v !== "")).toString();
  return "#" + view + (query && "?" + query);
}

// isArgument says whether an argument of the address stands for a name: bytes that are not UTF-8 do not come back from it.
export const isArgument = (name, argument) => name === argument || String(name).replace(/\p{Cs}/gu, "\ufffd") === argument;

// here is the address of the same view with some arguments changed.
export function here(changes) {
  const { view, args } = place();
  return link(view, { ...args, ...changes });
}

// alter changes arguments without a new entry in the browser's history, as for each letter of a filter.
export function alter(changes) {
  history.replaceState(history.state, "", here(changes));
  dispatchEvent(new HashChangeEvent("hashchange"));
}
