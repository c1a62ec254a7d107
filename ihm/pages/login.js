// The way in and out for operators who have an identity provider.

import { html } from "/vendor/lit-html.js";
import { get, post } from "./api.js";
import { text } from "./texts.js";

let state = {};

export async function askLogin() {
  state = await get("/api/login", {});
}

export const loginButton = () => (state.is_offered && !state.name
  ? html`<button class="main" @click=${() => location.assign("/login")}>${text("logIn")}</button>`
  : "");

const leave = () => post("/api/leave").then(() => location.assign("/"), (error) => alert(error.message));

export const logoutButton = () => (state.name
  ? html`<button class="plain" @click=${leave}>${text("logOut")} (${state.name})</button>`
  : "");
