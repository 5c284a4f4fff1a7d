// The form that asks for the token, where the master wants one. The master answers it with a cookie.

import { element } from "./parts/dom.js";

// signIn gives the form. done is called when the master has taken the token.
export function signIn(done) {
  const token = element("input", { id: "token", type: "password", autocomplete: "current-password", required: true });
  const refusal = element("p", { class: "stale", role: "alert" });
  async function onsubmit(event) {
    event.preventDefault();
    try {
      const reply = await fetch("api/login", { method: "POST", body: new URLSearchParams({ token: token.value }), signal: AbortSignal.timeout(30000) });
      if (reply.ok) done();
      else refusal.textContent = (await reply.json()).error;
    } catch (e) {
      refusal.textContent = `the master does not answer: ${e.message}`;
    }
  }
  return element("form", { method: "post", onsubmit },
    element("h1", null, "Sign in"),
    element("p", { class: "hint" }, "The token is in the file that ", element("code", null, "master.http-token-file"), " names on the masters."),
    refusal,
    element("input", { hidden: true, autocomplete: "username", value: "varve" }), // a password manager files the token under it
    element("label", { for: "token" }, "Token "), token, " ", element("button", null, "Sign in"));
}
