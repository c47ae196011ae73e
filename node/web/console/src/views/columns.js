// Cards in a column for each status, moved by dragging or by keys.
//
// A move names the version of the task that was seen when it began, so of two people who drag one card the second is told, and undoes nothing.

import { html } from 'htm/preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { zyflow } from '../api.js';
import { t, when } from '../language.js';
import { List, Problem, text } from '../parts.js';
import { Link } from '../route.js';
import { PRIORITIES, STATUSES, isClaimed, isOpen, shortName } from '../tasks.js';

const CARD = 'application/x-zyflow-task';

/** These have a column only while a task has them. */
const RARE = ['cancelled', 'archived'];

export function Columns({ tasks, ready, now, mayMove }) {
  const [error, setError] = useState();
  const [target, setTarget] = useState();
  // The card that was moved last stands first in its new column: at its place among thousands it would be out of sight.
  const [moved, setMoved] = useState();
  const toFocus = useRef();
  const inColumn = (status) => tasks.filter((task) => task.status === status).sort((a, b) => (b.id === moved) - (a.id === moved));
  const columns = Object.keys(STATUSES)
    .map((status) => [status, inColumn(status)])
    .filter(([status, cards]) => cards.length > 0 || !RARE.includes(status));

  async function move(task, status) {
    if (!status || status === task.status) return;
    setError(undefined);
    try {
      await zyflow('task set', { status, expect: task.version }, task.id);
      setMoved(task.id);
    } catch (failure) {
      toFocus.current = undefined;
      setError(failure.code === 'E-STALE' ? new Error(t("Somebody else has just moved this card, so your move wasn't made.")) : failure);
    }
  }
  useLayoutEffect(() => {
    const card = toFocus.current && document.querySelector(toFocus.current);
    if (!card) return;
    card.focus();
    toFocus.current = undefined;
  });

  function press(event, task, column) {
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (!step || event.altKey || event.metaKey) return;
    event.preventDefault();
    const isSideways = ['ArrowLeft', 'ArrowRight'].includes(event.key);
    if (!(event.shiftKey && isSideways && mayMove)) return neighbour(event.target.closest(isSideways ? 'section' : 'li'), step)?.focus();
    const status = columns[column + step]?.[0];
    toFocus.current = `[data-status="${status}"] [data-task="${task.id}"]`;
    move(task, status);
  }
  const dropping = (status) => ({
    onDragOver(event) {
      if (!event.dataTransfer.types.includes(CARD)) return;
      event.preventDefault();
      setTarget(status);
    },
    onDragLeave: () => setTarget(undefined),
    onDrop(event) {
      event.preventDefault();
      setTarget(undefined);
      move(JSON.parse(event.dataTransfer.getData(CARD)), status);
    },
  });
  return html`<${Problem} error=${error} />
    <div class="columns">
      ${columns.map(
        ([status, cards], column) =>
          html`<section
            key=${status}
            data-status=${status}
            class=${target === status ? 'target' : ''}
            aria-label=${STATUSES[status]}
            ...${mayMove && dropping(status)}
          >
            <h2>${STATUSES[status]} <span class="hint">${t('{0}', cards.length)}</span></h2>
            <${List} class="cards" items=${cards}
              >${(task) => html`<${Card} key=${task.id} ...${{ task, ready, now, mayMove }} onKeyDown=${(event) => press(event, task, column)} />`}<//
            >
          </section>`,
      )}
    </div>`;
}

/** The first card in the next row or column that has one. */
function neighbour(element, step) {
  const next = step > 0 ? element.nextElementSibling : element.previousElementSibling;
  return next && (next.querySelector('.card') ?? neighbour(next, step));
}

function Card({ task, ready, now, mayMove, onKeyDown }) {
  const { id, version, status, claim } = task;
  const drag = (event) => event.dataTransfer.setData(CARD, JSON.stringify({ id, version, status }));
  const holder = isOpen(task) && isClaimed(task, now) && claim.holder;
  return html`<li>
    <${Link} class="card" to=${{ task: id }} data-task=${id} draggable=${Boolean(mayMove)} onDragStart=${drag} onKeyDown=${onKeyDown}>
      <span class="hint">${text(shortName(task.change), 40)} ${text(task.number, 20)}</span>
      <span class="title">${text(task.title)}</span>
      ${task.unmerged && html`<span class="hint">${text(task.unmerged.replaceAll('`', ''), 120)}</span>`}
      <span class="tags">
        ${ready?.has(id) && (status === 'todo' || (status === 'in-progress' && !holder)) && html`<span class="tag">${status === 'todo' ? t('Ready') : t('Abandoned')}</span>`}
        ${holder && html`<span class="tag working" title=${t('Claimed until {0}', when(claim.until))}>● ${text(holder, 40)}</span>`}
        ${task.assignee && task.assignee !== holder && html`<span class="tag person">${text(task.assignee, 40)}</span>`}
        ${task.priority && html`<span class="tag ${task.priority}">${PRIORITIES[task.priority]}</span>`}
        ${[task.due ?? [], task.labels.slice(0, 5)].flat().map((label) => html`<span class="tag">${text(label, 40)}</span>`)}
      </span>
    <//>
  </li>`;
}
