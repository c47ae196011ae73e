// People work in the console, at different nodes and at the same time, and the files follow.

import assert from 'node:assert/strict';
import fs from 'node:fs';
import http from 'node:http';
import { json } from 'node:stream/consumers';
import { after, afterEach, describe, it } from 'node:test';
import { Browser, card, column, inspect, press, sees, view } from './browser.js';
import { Cluster, freePort, listen, program, run, until } from './cluster.js';

const told = [];
const chat = http.createServer(async (request, response) => response.end(void told.push((await json(request)).text)));
const notify = `[notify]\nwebhook = "http://127.0.0.1:${await listen(chat)}/"\nformat = "slack"\nevents = ["conflict", "mention", "claim-ended"]\n`;
const door = `127.0.0.1:${await freePort()}`;
const join = (dir) => `[join]\nlisten = "${door}"\nadvertise = "${door}"\nca_key = "${dir}/certs/ca.key"\napprove = true\n`;
const [cluster, browser] = await Promise.all([Cluster.start(3, (id, { dir }) => notify + (id === 2 ? join(dir) : '')), Browser.start()]);
const untilTold = (words) => until(`a message with \`${words}\``, () => told.some((text) => text.includes(words)));

/** A new change, and the board of it for each person, at a node of their own. */
async function boards(change, titles, ...names) {
  await cluster.change('demo', change, titles);
  const query = `project=demo&change=openspec/changes/${change}/tasks.md`;
  const pages = await Promise.all(names.map((name, index) => browser.signIn(cluster, name, { node: index + 1, query })));
  for (const page of pages) await page.locator('.card[draggable=true]').first().waitFor();
  return pages;
}

describe('work in the console', () => {
  afterEach(() => browser.reset());
  after(() => Promise.all([cluster.stop(), browser.chromium.close(), chat.close()]));

  it('marks the ready tasks, and says what the others wait for', async () => {
    const [ann] = await boards('order', ['Dig the bed', 'Sow the beans (depends on 1.1)'], 'ann');
    await sees(card(ann, 'Dig'), 'Ready');
    await card(ann, 'Sow').click();
    await sees(ann.getByRole('dialog'), 'Not ready: depends on order#1.1');
    await press(ann, 'Close');
    await ann.getByLabel('Queue').selectOption('ready');
    await card(ann, 'Sow').waitFor({ state: 'detached' });
    await cluster.zyflow('task', 'set', 'order#1.1', '--status', 'done');
    await sees(card(ann, 'Sow'), 'Ready');
  });

  it('shows who has finished a task on which branch', async () => {
    const folder = `${cluster.folder}/shop`;
    const git = (...words) => run('git', ['-C', folder, '-c', 'user.name=dev', '-c', 'user.email=dev@example.com', ...words]);
    const titles = ['List the products', 'Store the cart', 'Send the receipt', 'Show the total (depends on 1.2)', 'Search by name'];
    const tick = (count) =>
      fs.writeFileSync(`${folder}/tasks.md`, titles.map((title, at) => `- [${at < count ? 'x' : ' '}] 1.${at + 1} ${title}\n`).join(''));
    fs.mkdirSync(folder);
    tick(1);
    for (const command of ['init -b main', 'add .', 'commit -m plan', 'switch -c cart']) await git(...command.split(' '));
    await cluster.zyflow('project', 'create', 'shop', '--workflow', 'git');
    await cluster.zyflow('checkout', 'add', folder, '--project', 'shop');
    const ann = await browser.signIn(cluster, 'ann', { query: 'project=shop' });
    await sees(card(ann, 'Store'), 'Ready');
    await cluster.as('ann', 'task', 'claim', 'tasks.md#1.3', '--project', 'shop');
    tick(2);
    await sees(card(ann, 'Store'), 'finished by dev on cart, not merged');
    // The README's picture.
    await ann.setViewportSize({ width: 1360, height: 420 });
    await inspect(ann, 'branches');
  });

  it('reaches the other browser and the files, by mouse and by keys', async () => {
    const [ann, bob] = await boards('moves', ['Paint the fence', 'Mow the lawn'], 'ann', 'bob');
    await card(ann, 'Paint').dragTo(column(ann, 'done'));
    await sees(column(bob, 'done'), 'Paint');
    await cluster.untilFileHas(3, 'moves', '- [x] 1.1 Paint');
    const { author, agent } = (await cluster.zyflow('task', 'history', 'moves#1.1')).items.at(-1);
    assert.deepEqual([author, agent], ['ann', null]);

    await card(bob, 'Paint').press('ArrowLeft');
    for (const status of ['in-progress', 'review']) {
      await bob.keyboard.press('Shift+ArrowRight');
      await column(bob, status).locator(':focus').waitFor();
    }
    await sees(column(ann, 'review'), 'Mow');

    fs.appendFileSync(cluster.file(3, 'moves'), '- [ ] 1.3 Oil the gate\n');
    await sees(ann, 'Oil the gate');
    await ann.getByLabel('New task').fill('--help the neighbours');
    await ann.route('**/api/command', async (route) => {
      if (route.request().postDataJSON()[1] === 'add') await ann.getByLabel('New task').fill('Typed meanwhile');
      await route.continue().catch(() => {});
    });
    await press(ann, 'Add');
    await cluster.untilFileHas(2, 'moves', '- [ ] --help the neighbours');

    await bob.keyboard.type('/gate');
    await bob.reload();
    await sees(bob, 'Oil the gate');
    assert.equal(await card(bob).count(), 1);
    assert.equal(await ann.getByLabel('New task').inputValue(), 'Typed meanwhile');
  });

  it('shares one stream among tabs, and tells the second of two that drag one card', async () => {
    const [first] = await boards('tabs', ['Sweep the yard'], 'ann');
    const second = await first.context().newPage();
    let streams = 0;
    second.on('request', (request) => (streams += request.url().endsWith('/api/events')));
    await second.goto(first.url());
    await second.locator('.card[draggable=true]').hover();
    await second.mouse.down();
    await column(second, 'blocked').hover();
    await card(first).dragTo(column(first, 'done'));
    await sees(column(second, 'done'), 'Sweep');
    await column(second, 'blocked').hover();
    await second.mouse.up();
    await sees(second, 'Somebody else has just moved this card');
    assert.equal((await cluster.zyflow('task', 'show', 'tabs#1.1')).status, 'done');
    assert.equal(streams, 0);
    await first.close();
    await cluster.zyflow('task', 'set', 'tabs#1.1', '--status', 'review');
    await sees(column(second, 'review'), 'Sweep');
  });

  it('keeps drafts through updates, the death of the node and the end of the session', async () => {
    const [cy, bob] = await boards('drafts', ['Fix the roof'], 'cy', 'bob');
    await card(cy).click();
    await cy.getByLabel('Note').fill('Use slate');
    await cy.getByLabel('New comment').fill('Half a thought');
    await cluster.zyflow('task', 'set', 'drafts#1.1', '--note', 'Use tiles', '--priority', 'high');
    await sees(cy, 'Somebody has changed the note meanwhile: Use tiles');

    await cluster.kill(1);
    await sees(cy, 'The connection is lost');
    await press(cy, 'Send');
    await sees(cy, "The node isn't responding");
    await inspect(cy, 'node-down-task');
    await cluster.zyflow('task', 'comment', 'drafts#1.1', 'Said meanwhile');
    await view(bob, 'nodes');
    await sees(bob, 'No answer');
    await inspect(bob, 'node-down-nodes');
    await cluster.restart(1);
    await sees(cy, 'Said meanwhile');

    const [{ tokens }] = await cluster.zyflow('auth', 'list', 'cy');
    for (const { number } of tokens) await cluster.zyflow('auth', 'token', '--of', 'cy', '--end', number);
    await sees(cy, 'your session has ended');
    assert.equal(await card(cy).count(), 0);
    await cy.goto(cy.url() + new URL((await cluster.as('cy', 'console')).link).hash);
    await press(cy, 'Send');
    await sees(cy.locator('li'), 'Half a thought');
    await press(cy, 'Replace it with mine');
    await sees(cy, 'Use tiles → Use slate');
    assert.equal((await cluster.zyflow('task', 'show', 'drafts#1.1')).priority, 'high');
  });

  it('settles a conflict by a click', async () => {
    const [ann] = await boards('colours', ['Paint the front door red before winter'], 'ann');
    await view(ann, 'conflicts');
    await cluster.contradict('colours', 'door red', 'door blue', 'door green');
    const side = (name) => ann.getByRole('group', { name });
    await sees(side('Before both edits'), 'door red');
    await sees(side('In the cluster'), 'door blue');
    await untilTold('waits for a decision');
    await press(side('In the file'), 'Use this');
    await sees(ann, 'No conflict is waiting.');
    await cluster.untilFileHas(1, 'colours', 'door green');
  });

  it('shows the past, and rolls back no more than its preview showed', async () => {
    const [ann] = await boards('past', ['Clean the gutter', 'Stack the wood'], 'ann');
    const { revision } = await cluster.zyflow('task', 'show', 'past#1.1');
    await cluster.zyflow('task', 'set', 'past#1.1', '--status', 'done');
    await view(ann, 'history');
    await sees(column(ann, 'done'), 'Clean the gutter');
    await ann.getByRole('slider').fill(String(revision));
    await sees(column(ann, 'todo'), 'Clean the gutter');
    await press(ann, 'Preview a rollback to here');
    await sees(ann.locator('.preview'), 'Clean the gutter');
    await cluster.zyflow('task', 'set', 'past#1.2', '--status', 'done');
    await press(ann, 'Roll back on every machine');
    await sees(ann, 'nothing was rolled back');
    await sees(ann.locator('.preview'), 'Stack the wood');
    await inspect(ann, 'rollback');
    await press(ann, 'Roll back on every machine');
    await sees(ann, 'The project was rolled back');
    await cluster.untilFileHas(2, 'past', '- [ ] 1.1 Clean the gutter\n- [ ] 1.2');
  });

  it('tells of mentions and of claims that end, in the inbox and in the chat', async () => {
    const [ann] = await boards('notices', ['Order gravel', 'Order sand'], 'ann');
    await cluster.as('bob', 'task', 'comment', 'notices#1.1', 'Not for @anna or mail@ann');
    await cluster.as('bob', 'task', 'comment', 'notices#1.1', 'Two tons, @ann.');
    await sees(ann, 'Inbox 1');
    const { claim } = await cluster.as('bob', 'task', 'claim', 'notices#1.1', '--lease', '5s');
    await cluster.as('bob', 'task', 'release', 'notices#1.1');
    const isReleasedInTime = Date.now() < Date.parse(claim.until);
    await cluster.as('ann', 'task', 'claim', 'notices#1.2', '--lease', '5s');
    await view(ann, 'inbox');
    await sees(ann, 'Two tons');
    await sees(ann, 'Your claim ended');
    assert.equal(await ann.getByText('Not for').count(), 0);
    await untilTold('`bob` mentioned `ann` ');
    await untilTold('The claim of `ann`');
    assert.deepEqual(
      told.filter((text) => /tons|gravel/.test(text) || (isReleasedInTime && text.includes('claim of `bob`'))),
      [],
    );
  });

  it('restores an overwritten edit from the inbox of its author', async () => {
    const [ann] = await boards('stale', ['Wash the pots'], 'ann');
    await cluster.untilFileHas(1, 'stale', 'pots');
    const outdated = fs.readFileSync(cluster.file(1, 'stale'));
    await cluster.as('ann', 'task', 'set', 'stale#1.1', '--status', 'done');
    await cluster.untilFileHas(1, 'stale', '[x]');
    fs.writeFileSync(cluster.file(1, 'stale'), outdated);
    await view(ann, 'inbox');
    await sees(ann, '[x] 1.1 Wash the pots');
    await inspect(ann, 'overwritten');
    await press(ann, 'Restore');
    await sees(ann, 'None of your edits was overwritten');
    await cluster.untilFileHas(1, 'stale', '[x]');
  });

  it('names the file that is not in sync', async () => {
    const [ann] = await boards('broken', ['Patch the hose'], 'ann');
    await cluster.untilFileHas(3, 'broken', 'hose');
    fs.writeFileSync(
      cluster.file(3, 'broken'),
      '<<<<<<< ours\n- [ ] 1.1 Patch the hose\n=======\n- [x] 1.1 Patch the hose\n>>>>>>> theirs\n',
    );
    await view(ann, 'nodes');
    await sees(ann.locator('li', { hasText: 'Node 3' }), 'broken/tasks.md');
    await inspect(ann, 'unsynced');
  });

  it('lets an administrator approve a join, and give and take rights, which open pages follow', async () => {
    const admin = await browser.signIn(cluster, 'dev', { query: 'view=people' });
    const link = (await cluster.zyflow('invite', 'dan', '--node', '2')).then.split(' ').pop();
    const joining = run(program('zyflow'), ['--profile', `${cluster.dir}/dan.toml`, 'join', link, '--wait', '2m']);
    await sees(admin, 'Check that their terminal');
    await inspect(admin, 'join');
    await press(admin, 'Approve');
    await joining;

    await cluster.zyflow('project', 'create', 'garden');
    await cluster.change('garden', 'beds', ['Plant leeks']);
    const person = (name) => admin.locator('li', { has: admin.locator('h3', { hasText: name }) });
    await admin.getByLabel('Name').fill('dan');
    await admin.getByLabel('Role').selectOption('reader');
    await admin.getByLabel('Where').selectOption('garden');
    await press(admin, 'Grant');
    await sees(person('dan'), 'Reader · garden');
    const dan = await browser.signIn(cluster, 'dan', { node: 2 });
    await sees(dan, 'Hash passwords');
    await press(person('clients'), 'Revoke');
    await sees(dan, "The project demo doesn't exist, or you may no longer see it.");
    await view(dan, 'nodes');
    await sees(dan, 'Node 3');
    assert.equal(await dan.getByText('checkout-').count(), 0);

    await view(dan, 'board');
    await dan.getByLabel('Project').selectOption('garden');
    await sees(dan, 'Plant leeks');
    assert.equal(await dan.locator('[draggable=true], form').count(), 0);
    await cluster.zyflow('auth', 'grant', 'dan', 'member', '--project', 'garden');
    await dan.getByLabel('New task').waitFor();
    await cluster.zyflow('change', 'delete', 'beds');
    await sees(dan, 'This project has no tasks.');
    await press(person('dan'), 'Remove');
    await sees(dan, 'Sign in to ZyFlow');
  });
});
