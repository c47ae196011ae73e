// The board: filters, a column for each status, and a form for new tasks.

import { html } from 'htm/preact';
import { useMemo } from 'preact/hooks';
import { zyflow } from '../api.js';
import { useAction, useStored } from '../hooks.js';
import { t } from '../language.js';
import { Empty, Field, Loaded, Problem, Select } from '../parts.js';
import { go } from '../route.js';
import { shortName, useReady, useTasks } from '../tasks.js';
import { Columns } from './columns.js';

const QUEUE = Object.entries({ '': t('All'), ready: t('Ready') });

export function Board({ name, route, now, project, tasks, changes, mayWrite }) {
  const { q = '', change, assignee } = route;
  // A project may have more tasks than one answer holds. Then the chosen change is read by itself.
  const isNarrowed = Boolean(tasks.data?.warning && change);
  const narrowed = useTasks(isNarrowed ? { project, change } : {});
  const state = isNarrowed ? narrowed : tasks;
  const all = state.data?.items;
  const ready = useReady({ project, change, tasks: all, now });
  const people = useMemo(() => [...new Set(all?.flatMap((task) => task.assignee ?? []))].sort().map((each) => [each, each]), [all]);
  const matching = useMemo(() => all?.filter(matches(q, change, assignee)), [all, q, change, assignee]);
  const shown = route.only === 'ready' ? matching?.filter((task) => ready?.has(task.id)) : matching;
  const paths = (changes.data ?? []).map(({ path }) => [path, shortName(path)]);
  return html`<div class="toolbar">
      <search class="fields">
        <${Field} label=${t('Search')} type="search" value=${q} onInput=${(q) => go({ q }, { replace: true })} />
        <${Select} label=${t('Change')} value=${change} options=${[['', t('All')], ...paths]} onChange=${(change) => go({ change })} />
        <${Select}
          label=${t('Assignee')}
          value=${assignee}
          options=${[['', t('All')], ...people]}
          onChange=${(assignee) => go({ assignee })}
        />
        <${Select} label=${t('Queue')} value=${route.only} options=${QUEUE} onChange=${(only) => go({ only })} />
      </search>
      ${mayWrite && paths.length > 0 && html`<${NewTask} ...${{ name, project, paths, change }} />`}
    </div>
    <${Loaded} state=${state}
      >${({ items, warning }) =>
        items.length === 0
          ? html`<${Empty}
              >${t('This project has no tasks. Bind a folder with task files:')}
              <code>zyflow checkout add FOLDER --project ${project}</code><//
            >`
          : html`${warning && html`<p class="warning">${t('Only the first {0} tasks were read. Choose a change to see its tasks.', items.length)}</p>`}
              <${Columns} tasks=${shown} ready=${ready} now=${now} mayMove=${mayWrite} />
              ${mayWrite && html`<p class="hint keys">${t('Drag a card, or press Shift and ← or → on it. Arrows go from card to card, / searches, 1 to 7 switch views.')}</p>`}`}<//
    >`;
}

function matches(query, change, assignee) {
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  const has = (task) => (word) => [task.number, task.title, task.note, ...task.labels].some((part) => part?.toLowerCase().includes(word));
  return (task) => (!change || task.change === change) && (!assignee || task.assignee === assignee) && words.every(has(task));
}

function NewTask({ name, project, paths, change }) {
  const [draft = {}, setDraft, sent] = useStored(`${name}: new task in ${project}`);
  const [act, error] = useAction();
  const target = draft.change ?? change ?? paths[0][0];
  async function add() {
    await zyflow('task add', { project }, target, draft.title);
    sent();
  }
  return html`<form class="fields" onSubmit=${act(add)}>
    <${Field} label=${t('New task')} required value=${draft.title} onInput=${(title) => setDraft({ title, change: target })} />
    <${Select} label=${t('Add to')} value=${target} options=${paths} onChange=${(change) => setDraft({ ...draft, change })} />
    <button class="primary">${t('Add')}</button>
    <${Problem} error=${error} />
  </form>`;
}
