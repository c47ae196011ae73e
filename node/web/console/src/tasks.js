// The tasks of a project, kept current, and what several views say of them.

import { rows, zyflow } from './api.js';
import { useLive } from './hooks.js';
import { t } from './language.js';

export const STATUSES = {
  todo: t('To do'),
  'in-progress': t('In progress'),
  review: t('Review'),
  blocked: t('Blocked'),
  done: t('Done'),
  cancelled: t('Cancelled'),
  archived: t('Archived'),
};

export const PRIORITIES = { none: t('None'), low: t('Low'), medium: t('Medium'), high: t('High') };

export const isOpen = (task) => !['done', 'cancelled', 'archived'].includes(task.status);

export const isClaimed = (task, now) => Boolean(task.claim) && Date.parse(task.claim.until) > now;

/** `add-login` of `openspec/changes/add-login/tasks.md`. */
export const shortName = (path) =>
  path
    .replace(/\/tasks\.md$/, '')
    .split('/')
    .pop();

/** Events that change one task, and leave the list as it is. */
const OF_ONE_TASK = ['task-set', 'marked', 'claimed', 'released', 'commented'];

/** More tasks than these are read as a list. */
const SINGLES_MAX = 16;

/** `{items, warning}` of a project or one of its changes, now or `at` a revision. */
export function useTasks({ project, change, at }) {
  async function load(before, messages) {
    if (!project) return { items: [] };
    const isSmall = (message) => !message.has_more_tasks && message.types.every((type) => OF_ONE_TASK.includes(type));
    const touched = new Set(messages?.flatMap((message) => message.tasks));
    if (!messages?.every(isSmall) || touched.size > SINGLES_MAX) return zyflow('task list', { project, change, at });
    const current = async (task) => (await rows('task show', {}, task.id))[0];
    // A task that is gone by now is no error: the list says so.
    const items = await Promise.all(before.items.map((task) => (touched.has(task.id) ? current(task) : task))).catch(() => undefined);
    return items ? { ...before, items } : load();
  }
  return useLive(load, [project, change, at], (message) => !at && message.projects.includes(project));
}

/** The ids of the tasks that the queue can offer to the visitor. A lease ends without an event, so `tasks` are watched for that. */
export function useReady({ project, change, tasks, now }) {
  const expired = tasks?.filter((task) => isOpen(task) && task.claim && !isClaimed(task, now)).length ?? 0;
  const load = async () => new Set(project ? (await rows('task list', { project, change, ready: true })).map((task) => task.id) : []);
  return useLive(load, [project, change, expired], (message) => message.projects.includes(project)).data;
}
