// The board as it was at any revision that is kept, and the way back to it.

import { html } from 'htm/preact';
import { useEffect, useState } from 'preact/hooks';
import { rows } from '../api.js';
import { onTypes, useLive } from '../hooks.js';
import { t, when } from '../language.js';
import { Empty, Loaded, Select, text } from '../parts.js';
import { go } from '../route.js';
import { useTasks } from '../tasks.js';
import { Columns } from './columns.js';
import { Rollback } from './rollback.js';

/** The slider has to rest so long before the past is read. */
const REST_MS = 150;

export function History({ route: { at }, project, tasks, now, mayWrite }) {
  const isOfProject = (message) => message.projects.includes(project);
  const range = useLive(() => revisions(project), [project], isOfProject);
  const points = useLive(() => rows('point list'), [], onTypes('point')).data ?? [];
  const last = useLive(
    () => rows('log', { project, to: at, limit: 1 }),
    [project, at],
    (message) => !at && isOfProject(message),
  ).data?.[0];
  const past = useTasks(at ? { project, at } : {});
  const named = points.map((point) => [String(point.at), point.name]).reverse();
  return html`<${Loaded} state=${range}
      >${({ first, newest }) =>
        html`<div class="fields">
          <${Slider} ...${{ at, first, newest }} />
          <${Select}
            label=${t('Rollback point')}
            value=${at}
            options=${[['', t('Now')], ...new Map(named.filter(([at]) => at >= first))]}
            onChange=${(at) => go({ at })}
          />
        </div>`}<//
    >
    <p class="hint">
      ${last ? html`${t('Last change:')} ${when(last.time)} · ${text(last.author)} ${last.change && html`· ${text(last.change)}`}` : '\u00a0'}
    </p>
    ${mayWrite && html`<${Rollback} ...${{ project, at }} />`}
    <${Loaded} state=${at ? past : tasks}
      >${({ items, warning }) =>
        items.length === 0
          ? html`<${Empty}>${t('There are no tasks at this revision.')}<//>`
          : html`${warning && html`<p class="warning">${t('Only the first {0} tasks were read.', items.length)}</p>`}<${Columns}
                tasks=${items}
                now=${at && last ? Date.parse(last.time) : now}
              />`}<//
    >`;
}

async function revisions(project) {
  const [[kept], projects] = await Promise.all([rows('retention show'), rows('project list')]);
  // An id begins with the revision that made its record.
  const made = parseInt(projects.find((each) => each.name === project)?.id ?? 0);
  return { first: Math.max(kept.horizon, made), newest: kept.revision };
}

function Slider({ at, first, newest }) {
  const [held, setHeld] = useState();
  useEffect(() => {
    if (held === undefined) return undefined;
    const timer = setTimeout(() => {
      go({ at: held < newest ? held : '' }, { replace: true });
      setHeld(undefined);
    }, REST_MS);
    return () => clearTimeout(timer);
  }, [held]);
  const value = held ?? at ?? newest;
  return html`<label class="grow">
    <span>${t('Revision {0}', String(value))}</span>
    <input type="range" min=${first} max=${newest} value=${value} onInput=${(event) => setHeld(event.target.valueAsNumber)} />
  </label>`;
}
