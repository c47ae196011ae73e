// `./x bench --console [TASKS]`: how long the board takes to show a large project, and a change that was made at another node.

import { setTimeout as pause } from 'node:timers/promises';
import { Browser } from './browser.js';
import { Cluster } from './cluster.js';
import { large } from './plans.js';

const tasks = Number(process.argv[2] ?? 10_000);
const [cluster, browser] = await Promise.all([Cluster.start(3), Browser.start()]);

/** When the page has painted a card with these words in this column. */
const painted = (page, status, words) =>
  page.evaluate(
    async ([status, words]) => {
      while (!document.querySelector(`[data-status="${status}"]`)?.textContent.includes(words)) await new Promise(requestAnimationFrame);
      await new Promise(requestAnimationFrame);
      return Date.now();
    },
    [status, words],
  );

async function measure(what, work) {
  const times = [];
  for (let round = 0; round < 11; round++) {
    // Each round begins on a page at rest, as when people work.
    await pause(2_000);
    const begun = Date.now();
    times.push((await work(round)) - begun);
  }
  times.sort((a, b) => a - b);
  console.log(`${what}: ${times[5]} ms in the median, ${times[10]} ms at most`);
}

try {
  console.log(`making ${tasks} tasks`);
  await large(cluster, tasks);
  const page = await browser.signIn(cluster, 'dev');
  const open = (project, words) => async () => (await page.goto(`${cluster.url()}/?project=${project}`)) && painted(page, 'todo', words);
  const change = async (status, words, ...command) =>
    (await Promise.all([painted(page, status, words), cluster.zyflow('--node', '2', ...command)]))[0];
  await measure('the board with 14 tasks', open('demo', 'add-login'));
  await measure(`the board with ${tasks} tasks`, open('large', 'Move table'));
  await measure('a status set elsewhere', (round) =>
    change('done', `table ${round} `, 'task', 'set', `part-0#1.${round + 1}`, '--status', 'done'),
  );
  await measure('a task added elsewhere', (round) =>
    change('todo', `New ${round}`, 'task', 'add', 'part-0', `New ${round}`, '--after', 'part-0#1.20'),
  );
} finally {
  await Promise.all([cluster.stop(), browser.chromium.close()]);
}
