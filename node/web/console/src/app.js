// The frame around the views: project, navigation, the state of the connection, and the data that several of them show.

import { html } from 'htm/preact';
import { useEffect, useState } from 'preact/hooks';
import { call, rows } from './api.js';
import { everyFewSeconds, onTypes, useAction, useLive, useNow } from './hooks.js';
import { language, switchLanguage, t } from './language.js';
import { follow, listen } from './live.js';
import { Empty, Loaded, Problem, Select, plain, text } from './parts.js';
import { Link, go, toView, useRoute } from './route.js';
import { useTasks } from './tasks.js';
import { Board } from './views/board.js';
import { Changes } from './views/changes.js';
import { Conflicts } from './views/conflicts.js';
import { History } from './views/history.js';
import { Inbox, useInbox } from './views/inbox.js';
import { Nodes } from './views/nodes.js';
import { People } from './views/people.js';
import { Task } from './views/task.js';

const VIEWS = [
  { id: 'board', title: t('Board'), View: Board },
  { id: 'changes', title: t('Changes'), View: Changes },
  { id: 'conflicts', title: t('Conflicts'), View: Conflicts },
  { id: 'history', title: t('History'), View: History },
  { id: 'inbox', title: t('Inbox'), View: Inbox },
  { id: 'people', title: t('People'), View: People, isOfCluster: true },
  { id: 'nodes', title: t('Nodes'), View: Nodes, isOfCluster: true },
];

export function App({ name }) {
  const [route, now, isOnline] = [useRoute(), useNow(), useConnection()];
  const { id, title, View, isOfCluster } = VIEWS.find((view) => view.id === route.view) ?? VIEWS[0];
  const projects = useLive(async () => (await rows('project list')).map((each) => each.name), [], onTypes('project'));
  const project = projects.data?.find((each) => each === route.project);
  const ofProject = (command) => async () => (project ? rows(command, { project }) : []);
  // Who sees only some projects gets no events about rights.
  const role = useLive(ofProject('auth check reader'), [project], everyFewSeconds()).data?.[0]?.role;
  const changes = useLive(ofProject('change list'), [project], onTypes('change'));
  const conflicts = useLive(ofProject('conflict list'), [project], onTypes('conflict', 'change'));
  const tasks = useTasks({ project });
  const inbox = useInbox({ name, project, tasks, now });
  const shared = {
    name,
    route,
    now,
    projects,
    project,
    role,
    changes,
    conflicts,
    tasks,
    inbox,
    mayWrite: ['member', 'admin'].includes(role),
  };
  const counts = { conflicts: conflicts.data?.length, inbox: inbox.unread };
  const [act, error] = useAction();

  useEffect(() => {
    if (!route.project && projects.data?.length) go({ project: projects.data[0] }, { replace: true });
    document.title = [title, plain(project), 'ZyFlow'].filter(Boolean).join(' · ');
  }, [route.project, projects.data, title]);
  useShortcuts();

  const withoutProject = (all) =>
    route.project
      ? html`<${Empty}>${t("The project {0} doesn't exist, or you may no longer see it.", plain(route.project))}<//>`
      : all.length === 0 && html`<${Empty}>${t('There is no project yet. Create one with')} <code>zyflow project create NAME</code><//>`;
  return html`<header>
      <strong class="brand"><img src="/icon.svg" alt="" width="22" height="22" />ZyFlow</strong>
      <${Select}
        label=${t('Project')}
        value=${route.project}
        options=${(projects.data ?? []).map((each) => [each, each])}
        onChange=${(project) => go({ ...toView(id), project })}
      />
      <nav>
        ${VIEWS.map((view) => html`<${Link} to=${toView(view.id)} aria-current=${view.id === id && 'page'}>${view.title}${counts[view.id] > 0 && html` <span class="count">${counts[view.id]}</span>`}<//>`)}
      </nav>
      <div class="account">
        ${text(name)}
        <button onClick=${switchTheme} aria-label=${t('Switch between light and dark')} title=${t('Switch between light and dark')}>
          ◐
        </button>
        <button onClick=${switchLanguage} lang=${language === 'ko' ? 'en' : 'ko'}>${language === 'ko' ? 'English' : '한국어'}</button>
        <button onClick=${act(signOut)}>${t('Sign out')}</button>
      </div>
    </header>
    <main class=${id}>
      <h1 class="unseen">${title}</h1>
      ${!isOnline && html`<p class="warning" role="status">${t('The connection is lost, so this page may be outdated. It reconnects by itself and keeps what you have typed. For a link to another node, run')} <code>zyflow console</code></p>`}
      <${Problem} error=${error} />
      ${project || isOfCluster ? html`<${View} key=${isOfCluster || project} ...${shared} />` : html`<${Loaded} state=${projects}>${withoutProject}<//>`}
      ${project && route.task && html`<${Task} key=${route.task} ...${shared} />`}
    </main>`;
}

function useConnection() {
  const [isOnline, setOnline] = useState(true);
  useEffect(follow, []);
  useEffect(
    () =>
      listen((message) => {
        setOnline(message.is_online);
        // A stream doesn't say why it ended. If it is the session, this call shows the way to sign in.
        if (!message.is_online) rows('auth who').catch(() => {});
      }),
    [],
  );
  return isOnline;
}

function useShortcuts() {
  useEffect(() => {
    function press(event) {
      if (event.ctrlKey || event.metaKey || event.altKey || event.target.closest('input, textarea, select, dialog')) return;
      if (VIEWS[event.key - 1]) go(toView(VIEWS[event.key - 1].id));
      else if (event.key === '/') document.querySelector('[type=search]')?.focus();
      else return;
      event.preventDefault();
    }
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
}

function switchTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  localStorage.setItem('theme', (dataset.theme = isDark ? 'light' : 'dark'));
}

async function signOut() {
  await call('/logout', null);
  sessionStorage.clear();
  location.assign('/');
}
