// One task, in a dialog over any view: its fields, claim, comments and history.

import { html } from 'htm/preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { call, rows, zyflow } from '../api.js';
import { useAction, useLive, useStored } from '../hooks.js';
import { t, when } from '../language.js';
import { Field, List, Loaded, Problem, Select, lines, plain, text } from '../parts.js';
import { go } from '../route.js';
import { PRIORITIES, STATUSES, isClaimed } from '../tasks.js';

const HISTORY_MAX = 200;
const TITLE_MAX = 200;

export function Task({ name, route: { task: id, at }, now, project, mayWrite }) {
  const dialog = useRef();
  useLayoutEffect(() => dialog.current.showModal(), []);
  async function load() {
    const [[task], comments, history, details] = await Promise.all([
      rows('task show', { at }, id),
      rows('task comment', { at }, id),
      rows('task history', { at, limit: HISTORY_MAX }, id),
      at ? '' : call(`/api/details/${encodeURIComponent(id)}`),
    ]);
    return { task, comments, history: history.reverse(), details };
  }
  const state = useLive(load, [id, at], (message) => !at && message.projects.includes(project));
  const isEditable = mayWrite && !at;
  return html`<dialog ref=${dialog} aria-label=${t('Task')} onClose=${() => go({ task: '' })}>
    <button class="close" onClick=${() => dialog.current.close()}>${t('Close')}</button>
    <${Loaded} state=${state}
      >${({ task, comments, history, details }) =>
        html` <p class="hint">${text(task.change)} · ${task.id}${at && ` · ${t('Revision {0}', at)}`}</p>
          <h2>${text(task.number, 20)} ${text(task.title, TITLE_MAX)}</h2>
          ${task.title.length > TITLE_MAX && lines(task.title)} ${details.trim() && lines(details.trimEnd())}
          ${task.status === 'todo' && task.reasons.map((reason) => html`<p class="hint">${t('Not ready')}: ${text(reason, 400)}</p>`)}
          <${Claim} ...${{ name, task, now, isEditable }} />
          <${Fields} ...${{ name, task, isEditable }} />
          <h3>${t('Comments')}</h3>
          <${List} items=${comments} empty=${t('No comments yet.')}>${(each) => html`<li>${byline(each)}${lines(each.text)}</li>`}<//>
          ${isEditable && html`<${NewComment} ...${{ name, task }} />`}
          <h3>${t('History')}</h3>
          <${List} items=${history}>${(each) => html`<li key=${each.event}>${byline(each)}${changesOf(each)}</li>`}<//>`}<//
    >
  </dialog>`;
}

const byline = ({ author, time }) => html`<p class="hint">${text(author)} · ${when(time)}</p>`;

function changesOf({ what, changes }) {
  if (what === 'inserted') return t('Created');
  const shown = (value) => text(String(value?.holder ?? value ?? '').trim() || '–');
  return changes.map((change) => html`<div>${change.field}: ${shown(change.old)} → ${shown(change.new)}</div>`);
}

function Claim({ name, task, now, isEditable }) {
  const [act, error] = useAction();
  const claim = isClaimed(task, now) && task.claim;
  const button = (label, command, options) => html`<button onClick=${act(() => zyflow(command, options, task.id))}>${label}</button>`;
  return html`<p class="line">
      ${claim && html`<span class="tag working">● ${text(claim.holder)}</span><span>${t('Claimed until {0}', when(claim.until))}</span>`}
      ${isEditable && !claim && button(t('Claim for an hour'), 'task claim')}
      ${isEditable && claim.holder === name && [button(t('Keep for another hour'), 'task claim', { only: true }), button(t('Release'), 'task release')]}
    </p>
    <${Problem} error=${error} />`;
}

/** Only fields that were edited are saved. What others have set in them meanwhile is shown before it is replaced. */
function Fields({ name, task, isEditable }) {
  const [stored, setDraft, sent] = useStored(`${name}: fields of ${task.id}`);
  const [act, error] = useAction();
  const draft = isEditable ? stored : undefined;
  const saved = {
    ...task,
    assignee: task.assignee ?? '',
    priority: task.priority ?? 'none',
    due: task.due ?? '',
    label: task.labels.join(', '),
  };
  const values = { ...saved, ...draft?.values };
  const edit = (field) => (value) =>
    setDraft({ seen: { [field]: saved[field], ...draft?.seen }, values: { ...draft?.values, [field]: value } });
  const crossed = Object.keys(draft?.seen ?? {}).filter((field) => saved[field] !== draft.seen[field] && saved[field] !== values[field]);
  async function save() {
    const label = draft.values.label?.split(',').map((each) => each.trim());
    await zyflow('task set', { ...draft.values, label, expect: task.version }, task.id);
    sent();
  }
  return html`<form onSubmit=${act(save)}>
    <fieldset class="fields" disabled=${!isEditable}>
      <${Select} label=${t('Status')} value=${values.status} options=${Object.entries(STATUSES)} onChange=${edit('status')} />
      <${Select} label=${t('Priority')} value=${values.priority} options=${Object.entries(PRIORITIES)} onChange=${edit('priority')} />
      <${Field} label=${t('Due')} type="date" value=${values.due} onInput=${edit('due')} />
      <${Field} label=${t('Assignee')} value=${values.assignee} onInput=${edit('assignee')} />
      <${Field} label=${t('Labels')} value=${values.label} onInput=${edit('label')} />
      <${Field} label=${t('Note')} tag="textarea" dir="auto" value=${values.note} onInput=${edit('note')} />
    </fieldset>
    ${crossed.map((field) => html`<p class="warning" role="status">${t('Somebody has changed the {0} meanwhile: {1}', field, plain(saved[field], 1_000))}</p>`)}
    <${Problem} error=${error} />
    ${
      draft &&
      html`<p class="line">
        <button class="primary">${crossed.length > 0 ? t('Replace it with mine') : t('Save')}</button>
        <button type="button" onClick=${() => setDraft(undefined)}>${t('Discard')}</button>
      </p>`
    }
  </form>`;
}

function NewComment({ name, task }) {
  const [draft, setDraft, sent] = useStored(`${name}: comment on ${task.id}`);
  const [act, error] = useAction();
  async function send() {
    await zyflow('task comment', {}, task.id, draft);
    sent();
  }
  return html`<form class="fields" onSubmit=${act(send)}>
    <${Field} label=${t('New comment (@name to mention)')} tag="textarea" dir="auto" required value=${draft} onInput=${setDraft} />
    <button>${t('Send')}</button>
    <${Problem} error=${error} />
  </form>`;
}
