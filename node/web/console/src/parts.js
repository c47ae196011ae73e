// Small parts of several views.

import { html } from 'htm/preact';
import { useState } from 'preact/hooks';
import { t } from './language.js';

/** Characters that make text read in another order than it is written. They are shown, and do nothing. */
const REORDERING = /[\u202a-\u202e\u2066-\u2069]/g;

/** What somebody wrote, cut to `max` characters. */
export function plain(text, max = 300) {
  const whole = String(text ?? '');
  const cut = whole.length > max ? `${whole.slice(0, max).replace(/[\ud800-\udbff]$/, '')}…` : whole;
  return cut.replace(REORDERING, (mark) => `‹U+${mark.charCodeAt(0).toString(16).toUpperCase()}›`);
}

/** The same in an element of its own, so that its direction doesn't reach what stands beside it. */
export const text = (value, max) => html`<bdi>${plain(value, max)}</bdi>`;

/** Several lines that somebody wrote, whole. */
export const lines = (value) => html`<pre dir="auto" tabindex="0">${plain(value, Infinity)}</pre>`;

export const Problem = ({ error }) => error && html`<p class="problem" role="alert">${text(error.message, 1_000)}</p>`;

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

/** What `children` makes of the data of `useLive`, once it is there. */
export function Loaded({ state: { data, error }, children }) {
  // The page says once that the node is away.
  const isTold = data && error?.code === 'E-CONNECT';
  return html`<${Problem}
      error=${!isTold && error}
    />${data ? children(data) : !error && html`<p class="empty" aria-busy="true">${t('Loading…')}</p>`}`;
}

/** A list that shows its first items, and more on request: browsers are slow with ten thousand. */
export function List({ items, empty, children, class: kind = 'rows' }) {
  const [count, setCount] = useState(50);
  if (items.length === 0) return empty && html`<${Empty}>${empty}<//>`;
  return html`<ul class=${kind}>
      ${items.slice(0, count).map(children)}
    </ul>
    ${items.length > count && html`<button class="more" onClick=${() => setCount(count * 3)}>${t('Show more ({0} left)', items.length - count)}</button>`}`;
}

/** `options` are pairs of a value and what is shown. A value that isn't among them is shown as it is. */
export function Select({ label, value = '', options, onChange, ...rest }) {
  const all = options.some(([key]) => key === value) ? options : [[value, value], ...options];
  return html`<label>
    <span>${label}</span>
    <select value=${value} onChange=${(event) => onChange(event.target.value)} ...${rest}>
      ${all.map(([key, shown]) => html`<option key=${key} value=${key}>${plain(shown, 80)}</option>`)}
    </select>
  </label>`;
}

export function Field({ label, value = '', onInput, tag = 'input', ...rest }) {
  return html`<label class=${tag}
    ><span>${label}</span><${tag} value=${value} onInput=${(event) => onInput(event.target.value)} ...${rest}
  /></label>`;
}
