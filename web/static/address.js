// The address has all that the page shows: the view, and how it is sorted, filtered and zoomed, as in
// #disks?sort=-written&filter=rack2. So it can be sent to a colleague, and the browser's buttons work.

// place is where the page is: {view, args}, with args as text by name.
export function place() {
  const [view, query] = split(location.hash.slice(1), "?");
  return { view: view || "overview", args: Object.fromEntries(query.split("&").filter(Boolean).map((pair) => split(pair, "=").map(decode))) };
}

function split(text, at) {
  const i = text.indexOf(at);
  return i < 0 ? [text, ""] : [text.slice(0, i), text.slice(i + 1)];
}

// queryOf writes [name, value] pairs as URLSearchParams does, but keeps the bytes of names that are not UTF-8. The master's
// JSON has such a byte as a lone surrogate \udcNN; an address has it as %NN.
export const queryOf = (pairs) => pairs.map((pair) => pair.map(encode).join("=")).join("&");

const encode = (text) => String(text).replace(/([\udc80-\udcff])|[^\udc80-\udcff]+/gu, (part, byte) =>
  byte ? "%" + (byte.charCodeAt(0) - 0xdc00).toString(16) : new URLSearchParams([["", part]]).toString().slice(1));

// decode is the reverse. A first byte of UTF-8 says how many follow.
const decode = (text) => text.replaceAll("+", " ").replace(
  /%[cd][\da-f]%[89ab][\da-f]|%e[\da-f](?:%[89ab][\da-f]){2}|%f[\da-f](?:%[89ab][\da-f]){3}|%[\da-f]{2}/gi, (bytes) => {
    try {
      return decodeURIComponent(bytes);
    } catch {
      return bytes.replace(/%(..)/g, (_, hex) => String.fromCharCode(0xdc00 + parseInt(hex, 16)));
    }
  });

// link is the address of a view. Arguments that are empty are left out.
export function link(view, args = {}) {
  const query = queryOf(Object.entries(args).filter(([, v]) => v !== undefined && v !== null && v !== ""));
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
