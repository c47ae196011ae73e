// What the visitor should know of: comments that name them, their claims that end, their overwritten edits, and conflicts that wait.

import { html } from 'htm/preact';
import { useEffect } from 'preact/hooks';
import { rows, zyflow } from '../api.js';
import { onTypes, useAction, useLive, useStored } from '../hooks.js';
import { t, when } from '../language.js';
import { Empty, List, Loaded, Problem, lines, text } from '../parts.js';
import { Link, toView } from '../route.js';
import { isClaimed, isOpen } from '../tasks.js';

/** The newest revisions, of all projects, whose comments are searched for the visitor's name. */
const REVISIONS_MAX = 20_000;

/** Comments in one answer. */
const PAGE = 1_000;

/** A claim is told of so long before its end. */
const WARNING_MS = 10 * 60_000;

/** The same rule as the webhook has: `@` begins a word, and a full stop after the name ends a sentence. */
const mentions = (comment, name) =>
  comment.split(/[^\w@.-]/).some((word) => word.startsWith(`@${name}`) && /^\.*$/.test(word.slice(name.length + 1)));

export function useInbox({ name, project, tasks, now }) {
  const [readUpTo = 0, setReadUpTo] = useStored(`${name}: inbox read up to`, localStorage);
  async function load(before) {
    const [{ horizon, revision }] = await rows('retention show');
    // By record: `zyflow forget` makes a new version of a comment, which has to replace the old one.
    const found = new Map(before?.items.map((each) => [each.record, each]).reverse());
    for (let from = Math.max(horizon, revision - REVISIONS_MAX, before?.revision ?? 0) + 1; from <= revision;) {
      const page = await rows('log', { type: 'commented', from, to: revision, limit: PAGE });
      for (const each of page) found.set(each.record, each);
      from = page.length < PAGE ? Infinity : Math.max(from + 1, page.at(-1).revision);
    }
    return { revision, items: [...found.values()].filter((each) => mentions(each.detail.text, name)).reverse() };
  }
  const comments = useLive(load, [name], onTypes('commented'));
  const ownEdits = async () => (project ? await rows('conflict overwritten', { project }) : []).filter((edit) => edit.author === name);
  const overwritten = useLive(ownEdits, [name, project], onTypes('conflict', 'restored', 'marked', 'text-set'));
  const claims =
    tasks.data?.items.filter((task) => task.claim?.holder === name && isOpen(task) && !isClaimed(task, now + WARNING_MS)) ?? [];
  const unread = comments.data?.items.filter((each) => Date.parse(each.time) > readUpTo) ?? [];
  return {
    comments,
    claims,
    overwritten,
    unread: unread.length + claims.length + (overwritten.data?.length ?? 0),
    markRead: () => unread.length > 0 && setReadUpTo(Date.parse(unread[0].time)),
  };
}

function Overwrite({ edit, mayWrite }) {
  const [act, error] = useAction();
  const buttons = html`<button onClick=${act(() => zyflow('conflict restore', {}, edit.id))}>${t('Restore')}</button> ${' '}<button
      onClick=${act(() => zyflow('conflict resolve', { take: 'current' }, edit.id))}
    >
      ${t('Leave it as it is now')}
    </button>`;
  return html`<li>
    ${lines(edit.line)}
    <p class="hint">${text(edit.change)} · ${text(edit.overwritten_by)}</p>
    ${mayWrite && buttons}
    <${Problem} error=${error} />
  </li>`;
}

export function Inbox({ inbox, conflicts, now, mayWrite }) {
  const overwrite = (edit) => html`<${Overwrite} key=${edit.id} ...${{ edit, mayWrite }} />`;
  useEffect(() => void inbox.markRead(), [inbox.comments.data]);
  const mention = ({ event, project, task, author, time, detail }) =>
    html`<li key=${event}>
      <${Link} to=${{ project, task }}>${text(detail.text)}<//>
      <p class="hint">${text(author)} · ${text(project)} · ${when(time)}</p>
    </li>`;
  const claim = (task) =>
    html`<li key=${task.id}>
      <${Link} to=${{ task: task.id }}>${text(task.title)}<//>
      <p class="hint">
        ${isClaimed(task, now) ? t('Claimed until {0}', when(task.claim.until)) : t('Your claim ended on {0}', when(task.claim.until))}
      </p>
    </li>`;
  const waiting = (all) =>
    all.length > 0
      ? html`<p><${Link} to=${toView('conflicts')}>${t('Waiting for a decision: {0}', all.length)}<//></p>`
      : html`<${Empty}>${t('No conflict is waiting.')}<//>`;
  return html`<h2>${t('Mentions')}</h2>
    <${Loaded} state=${inbox.comments}
      >${({ items }) => html`<${List} items=${items} empty=${t('Nobody has mentioned you.')}>${mention}<//>`}<//
    >
    <h2>${t('Claims that end')}</h2>
    <${List} items=${inbox.claims} empty=${t('None of your claims in this project ends soon.')}>${claim}<//>
    <h2>${t('Overwritten edits')}</h2>
    <${Loaded} state=${inbox.overwritten}
      >${(edits) => html`<${List} items=${edits} empty=${t('None of your edits was overwritten.')}>${overwrite}<//>`}<//
    >
    <h2>${t('Conflicts')}</h2>
    <${Loaded} state=${conflicts}>${waiting}<//>`;
}
