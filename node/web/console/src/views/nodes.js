// The nodes, their checkouts, and the files that aren't in sync.

import { html } from 'htm/preact';
import { useEffect, useState } from 'preact/hooks';
import { call } from '../api.js';
import { t } from '../language.js';
import { List, Loaded, text } from '../parts.js';

const ROLES = {
  leader: t('Leader'),
  follower: t('Follower'),
  learner: t('Learner'),
  candidate: t('Candidate'),
  stopped: t('Stopped'),
  unreachable: t('No answer'),
};

const REFRESH_MS = 3_000;

export function Nodes() {
  const [state, setState] = useState({});
  // By the clock: without a majority there is no stream of events, and that is when this view is needed.
  useEffect(() => {
    const load = () =>
      document.hidden
        ? setState({ ...state })
        : call('/api/nodes').then(
            (data) => setState({ data }),
            (error) => setState({ ...state, error }),
          );
    const timer = setTimeout(load, state.data || state.error || document.hidden ? REFRESH_MS : 0);
    return () => clearTimeout(timer);
  }, [state]);
  return html`<${Loaded} state=${state}>${(all) => html`<${List} items=${all}>${node}<//>`}<//>
    <p class="hint">${t("Workstations that aren't nodes show their own folders with")} <code>zyflow agent status</code></p>`;
}

const node = ({ node, address, role, applied, version, error, checkouts }) =>
  html`<li key=${node}>
    <h2>${t('Node {0}', node)} <span class="tag ${error ? 'high' : 'working'}">${ROLES[role] ?? role}</span></h2>
    <p class="hint">${text(address)}${version && ` · ${version} · ${t('Revision {0}', String(applied))}`}</p>
    ${error && html`<p class="warning">${text(error)}</p>`} ${checkouts.map(checkout)}
  </li>`;

const checkout = ({ path, project, synced, unsynced, reason, files }) =>
  html`<p class="line">
      <span class="grow"><code>${text(path)}</code> · ${text(project)}</span>
      <span class="tag ${unsynced > 0 || reason ? 'medium' : ''}">${t('{0} of {1} files in sync', synced, synced + unsynced)}</span>
    </p>
    ${reason ? html`<p class="warning">${text(reason)}</p>` : files.map((file) => html`<p class="warning"><code>${text(file.path)}</code> ${text(file.reason)}</p>`)}`;
