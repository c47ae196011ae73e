// Who may do what, and who waits to join. The node decides what the visitor may change; this view only leaves out what would be refused.

import { html } from 'htm/preact';
import { useState } from 'preact/hooks';
import { call, rows, zyflow } from '../api.js';
import { everyFewSeconds, onTypes, useAction, useLive } from '../hooks.js';
import { t, when } from '../language.js';
import { Field, List, Loaded, Problem, Select, text } from '../parts.js';

const ROLES = { reader: t('Reader'), member: t('Member'), admin: t('Administrator') };
const KINDS = { group: t('Group'), agent: t('Agent'), removed: t('Removed') };
const NOTES = new Map([
  ['session of the console', t('Session')],
  ['link to the console', t('Unused link')],
]);
const ofRights = onTypes('principal', 'right', 'group', 'owner', 'token');

export function People({ name, role, project, projects }) {
  const isTime = everyFewSeconds();
  const state = useLive(
    () => Promise.all([rows('auth list'), rows('auth who')]),
    [],
    (message) => ofRights(message) || isTime(),
  );
  return html`<${Loaded} state=${state}
    >${([people, [me]]) => {
      const isAdmin = me.role === 'admin';
      const mayGrant = (scope) => isAdmin || (role === 'admin' && scope === project);
      const scopes = [['', t('All projects')], ...(projects.data ?? []).map((each) => [each, each])].filter(([scope]) => mayGrant(scope));
      return html`${isAdmin && html`<${Joins} />`}
        <h2>${t('Rights')}</h2>
        ${scopes.length > 0 ? html`<${Grant} scopes=${scopes} />` : html`<p class="hint">${t('Only administrators can change permissions.')}</p>`}
        <${List} items=${people}
          >${(person) => html`<${Person} key=${person.name} isMe=${person.name === name} ...${{ person, isAdmin, mayGrant }} />`}<//
        >`;
    }}<//
  >`;
}

function Joins() {
  const [approved, setApproved] = useState(0);
  const state = useLive(() => call('/api/joins', null), [approved], everyFewSeconds());
  const [act, error] = useAction();
  const row = ({ node, name, key }) =>
    html`<li key=${name} class="line">
      <div class="grow">
        <strong>${text(name)}</strong>
        <p class="hint">${t('Check that their terminal shows this key:')} <code>${key}</code></p>
      </div>
      <button class="primary" onClick=${act(() => call('/api/joins', { node, name }).then(() => setApproved(approved + 1)))}>
        ${t('Approve')}
      </button>
    </li>`;
  return html`<h2>${t('Waiting to join')}</h2>
    <${Problem} error=${error} />
    <${Loaded} state=${state}>${(all) => html`<${List} items=${all} empty=${t('Nobody is waiting.')}>${row}<//>`}<//>`;
}

function Grant({ scopes }) {
  const [form, setForm] = useState({ name: '', role: 'member', project: scopes[0][0] });
  const [act, error] = useAction();
  const edit = (field) => (value) => setForm({ ...form, [field]: value });
  async function grant() {
    await zyflow('auth grant', { project: form.project || undefined }, form.name.trim(), form.role);
    edit('name')('');
  }
  return html`<form class="fields" onSubmit=${act(grant)}>
    <${Field} label=${t('Name')} required value=${form.name} onInput=${edit('name')} />
    <${Select} label=${t('Role')} value=${form.role} options=${Object.entries(ROLES)} onChange=${edit('role')} />
    <${Select} label=${t('Where')} value=${form.project} options=${scopes} onChange=${edit('project')} />
    <button class="primary">${t('Grant')}</button>
    <${Problem} error=${error} />
  </form>`;
}

function Person({ person: { name, kind, rights, groups, tokens }, isMe, isAdmin, mayGrant }) {
  const [act, error] = useAction();
  const button = (label, question, ...command) =>
    html`<button onClick=${act(async () => confirm(question) && zyflow(...command))}>${label}</button>`;
  function right(words) {
    const [, role, project] = words.match(/^(\w+) (?:everywhere|in (.*))$/s) ?? [];
    return html`<p class="line">
      <span class="grow">${role ? html`${ROLES[role]} · ${text(project ?? t('All projects'))}` : text(words)}</span>
      ${role && mayGrant(project ?? '') && button(t('Revoke'), t('Revoke this role from {0}?', name), 'auth revoke', { project }, name)}
    </p>`;
  }
  const token = ({ number, note, until }) =>
    html`<p class="line">
      <span class="grow hint">${text(NOTES.get(note) ?? note)} · ${t('until {0}', when(until))}</span>
      ${(isMe || isAdmin) && button(t('End'), t('Revoke this token or session of {0}?', name), 'auth token', { end: number, of: name })}
    </p>`;
  const mayRemove = isAdmin && !isMe && kind !== 'removed' && name !== 'clients';
  return html`<li>
    <div class="line">
      <h3 class="grow">${text(name)} ${[KINDS[kind] ?? [], groups].flat().map((each) => html`<span class="tag">${text(each)}</span> `)}</h3>
      ${mayRemove && button(t('Remove'), t("Permanently remove {0}? The name can't be used again.", name), 'auth remove', { yes: true }, name)}
    </div>
    ${name === 'clients' && html`<p class="hint">${t('Everybody who has a certificate.')}</p>`} ${rights.map(right)} ${tokens.map(token)}
    <${Problem} error=${error} />
  </li>`;
}
