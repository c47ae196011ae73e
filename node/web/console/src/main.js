/*! Includes Preact (MIT, Copyright (c) 2015-present Jason Miller) and htm (Apache-2.0, Copyright 2018 Google Inc.). */
// The console's start: signs in with the link in the address, if there is one, and shows the app or how to sign in.

import { html, render } from 'htm/preact';
import { call, rows } from './api.js';
import { App } from './app.js';
import { language, t } from './language.js';
import { Problem } from './parts.js';
import './main.css';

const show = (page) => render(page, document.getElementById('app'));
let hasProvider = false;

function showSignIn(message) {
  // The provider sends everybody back to the first page.
  const rememberView = () => sessionStorage.setItem('return to', location.search);
  show(
    html`<main class="sign-in">
      <img src="/icon.svg" alt="" width="48" height="48" />
      <h1>${t('Sign in to ZyFlow')}</h1>
      <${Problem} error=${message && { message }} />
      ${hasProvider && html`<p><a class="button primary" href="/login/oidc" onClick=${rememberView}>${t("Sign in with your organisation's account")}</a></p>`}
      <p>${t('On a machine that has joined the cluster, run this command and open the link that it prints:')}</p>
      <pre>zyflow console</pre>
    </main>`,
  );
}

async function start() {
  const link = location.hash.slice(1);
  history.replaceState(null, '', `/${sessionStorage.getItem('return to') ?? location.search}`);
  sessionStorage.removeItem('return to');
  try {
    const ways = await call('/login');
    hasProvider = ways.has_provider;
    if (link) await call('/login/link', link);
    else if (ways.problem || !ways.has_session) return showSignIn(ways.problem);
    const [{ name }] = await rows('auth who');
    show(html`<${App} key=${name} name=${name} />`);
  } catch (error) {
    showSignIn(error.message);
  }
}

document.documentElement.lang = language;
document.documentElement.dataset.theme = localStorage.getItem('theme') ?? '';
addEventListener('signed-out', (event) => showSignIn(event.detail));
addEventListener('hashchange', start);
start();
