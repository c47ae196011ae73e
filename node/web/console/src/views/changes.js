// The changes of a project, each with how far it is.

import { html } from 'htm/preact';
import { useMemo } from 'preact/hooks';
import { t } from '../language.js';
import { List, Loaded, text } from '../parts.js';
import { Link, toView } from '../route.js';
import { isOpen, shortName } from '../tasks.js';

export function Changes({ changes, tasks }) {
  const byChange = useMemo(() => Map.groupBy(tasks.data?.items ?? [], (task) => task.change_id), [tasks.data]);
  const isCut = Boolean(tasks.data?.warning);
  const isWhole = (id) => !isCut || (byChange.has(id) && id !== tasks.data.items.at(-1).change_id);
  const row = ({ id, path }) =>
    html`<li key=${id} class="line">
      <div class="grow">
        <${Link} to=${{ ...toView('board'), change: path }}>${text(shortName(path))}<//>
        <p class="hint">${text(path)}</p>
      </div>
      ${isWhole(id) && html`<${Progress} tasks=${byChange.get(id) ?? []} />`}
    </li>`;
  return html`${isCut && html`<p class="warning">${t('Only the first {0} tasks were read. Choose a change to see its tasks.', tasks.data.items.length)}</p>`}
    <${Loaded} state=${tasks.data ? changes : tasks}
      >${(all) => html`<${List} items=${all} empty=${t('This project has no task files.')}>${row}<//>`}<//
    >`;
}

function Progress({ tasks }) {
  const closed = tasks.filter((task) => !isOpen(task)).length;
  const people = new Set(tasks.filter(isOpen).flatMap((task) => task.assignee ?? []));
  return html`${[...people].slice(0, 5).map((each) => html`<span class="tag person">${text(each, 40)}</span>`)}
    <label class="progress"
      ><span>${t('{0} of {1} closed', closed, tasks.length)}</span><progress value=${closed} max=${tasks.length || 1}
    /></label>`;
}
