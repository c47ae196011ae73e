// Edits that contradict each other: what stood there before, both sides, and a button for each.

import { html } from 'htm/preact';
import { zyflow } from '../api.js';
import { useAction } from '../hooks.js';
import { t } from '../language.js';
import { List, Loaded, Problem, lines, text } from '../parts.js';

const SIDES = { base: t('Before both edits'), runtime: t('In the cluster'), spec: t('In the file') };

export function Conflicts({ conflicts, tasks, mayWrite }) {
  const row = (conflict) =>
    html`<${Conflict}
      key=${conflict.id}
      task=${tasks.data?.items.find((task) => task.id === conflict.block)}
      ...${{ conflict, mayWrite }}
    />`;
  return html`<${Loaded} state=${conflicts}>${(all) => html`<${List} items=${all} empty=${t('No conflict is waiting.')}>${row}<//>`}<//>`;
}

function Conflict({ conflict, task, mayWrite }) {
  const [act, error] = useAction();
  const button = (take, label) =>
    mayWrite && html`<button onClick=${act(() => zyflow('conflict resolve', { take }, conflict.id))}>${label}</button>`;
  const sides = Object.entries(SIDES).filter(([side]) => side !== 'base' || conflict.base !== null);
  return html`<li>
    <h2>${text(task?.title ?? conflict.change)} <span class="tag">${text(conflict.field)}</span></h2>
    <p class="hint">${text(conflict.change)} · ${text(conflict.author)} · ${t('Revision {0}', String(conflict.detected_at))}</p>
    <div class="sides">
      ${sides.map(
        ([side, title]) =>
          html`<div role="group" aria-label=${title}>
            <h3>${title}</h3>
            ${lines(conflict[side]?.trimEnd() || t('(nothing)'))} ${button(side, t('Use this'))}
          </div>`,
      )}
    </div>
    ${button('current', t('Leave it as it is now'))}
    <${Problem} error=${error} />
  </li>`;
}
