// Each view when empty, with 14 tasks and with 10,000; also dark, on a phone and in Korean.

import assert from 'node:assert/strict';
import fs from 'node:fs';
import { after, afterEach, describe, it } from 'node:test';
import korean from '../src/korean.js';
import { Browser, card, column, inspect, press, sees, view } from './browser.js';
import { Cluster } from './cluster.js';
import { atWork, large } from './plans.js';

const [cluster, browser] = await Promise.all([Cluster.start(3), Browser.start()]);

async function inspectAll(page, name) {
  for (const id of ['board', 'changes', 'conflicts', 'history', 'inbox', 'people', 'nodes']) {
    await view(page, id);
    await inspect(page, `${name}-${id}`);
    assert.deepEqual(await page.getByRole('alert').allTextContents(), [], id);
  }
  await view(page, 'board');
}

describe('the views', () => {
  afterEach(() => browser.reset());
  after(() => Promise.all([cluster.stop(), browser.chromium.close()]));

  it('say what to do where there is nothing', async () => {
    const stranger = await browser.open(cluster.url());
    await sees(stranger, 'zyflow console');
    await inspect(stranger, 'sign-in');
    await cluster.zyflow('project', 'create', 'empty');
    const page = await browser.signIn(cluster, 'dev', { query: 'project=empty' });
    await sees(page, 'zyflow checkout add');
    await inspectAll(page, 'empty');
  });

  it('show 14 tasks, light and dark, wide and narrow, in both languages', async () => {
    const task = await atWork(cluster);
    await cluster.contradict('add-login', 'Hash passwords', 'Hash all passwords', 'Hash new passwords');
    const phone = { viewport: { width: 375, height: 740 }, locale: 'ko-KR', colorScheme: 'dark' };
    for (const [name, options, todo] of [
      ['14', {}, 'To do'],
      ['phone', phone, '할 일'],
    ]) {
      const page = await browser.signIn(cluster, 'dev', options);
      await sees(column(page, 'todo'), todo);
      assert.equal(await card(page).count(), 14);
      await inspectAll(page, name);
      await page.locator(`[data-task="${task}"]`).click();
      await sees(page, 'can you check the parameters?');
      await inspect(page, `${name}-task`);
    }
  });

  it('show 10,000 tasks', async () => {
    await large(cluster, 10_000);
    const page = await browser.signIn(cluster, 'dev', { query: 'project=large' });
    await sees(column(page, 'todo'), '10,000');
    await cluster.zyflow('task', 'set', 'part-39#1.250', '--status', 'done');
    await sees(column(page, 'done'), 'Move table 9999 ');
    await press(page, 'Switch between light and dark');
    await inspectAll(page, '10000');
    await press(page, 'Show more (9,949 left)');
    await card(page, 'Move table 149 ').click();
    await sees(page, 'No comments yet.');
    await inspect(page, '10000-task');
  });

  it('show what people write as text', async () => {
    const titles = [
      'Escape `<img src=x onerror=alert(1)>` too',
      '`<script>alert(2)</script>`',
      'Open \u202egpj.exe now',
      'שלום\u200f עולם',
      'long'.repeat(25_000),
    ];
    await cluster.zyflow('project', 'create', 'odd');
    await cluster.change('odd', 'odd', titles);
    await cluster.zyflow('task', 'comment', 'odd#1.5', '<b>bold</b> <a href="javascript:alert(3)">link</a>');
    const page = await browser.signIn(cluster, 'dev', { query: 'project=odd' });
    for (const text of ['<img src=x onerror=alert(1)>', '<script>alert(2)</script>', 'Open ‹U+202E›gpj.exe now']) await sees(page, text);
    await inspect(page, 'odd-board');
    await card(page, 'longlong').click();
    await sees(page, '<b>bold</b>');
    assert.equal(await page.locator('dialog pre').first().textContent(), titles[4]);
    assert.equal(await page.locator('main :is(img, script, b), dialog a').count(), 0);
    await inspect(page, 'odd-task');
  });

  it('have a Korean text for each English one, and no other', () => {
    const folders = ['../src/', '../src/views/'].map((folder) => new URL(folder, import.meta.url));
    const code = folders.flatMap((folder) =>
      fs
        .readdirSync(folder)
        .filter((file) => file.endsWith('.js'))
        .map((file) => fs.readFileSync(new URL(file, folder))),
    );
    const used = [...code.join('').matchAll(/\bt\(\s*(['"])(.*?)\1/g)].map((found) => found[2]);
    assert.deepEqual([...new Set(used)].sort(), Object.keys(korean).sort());
  });
});
