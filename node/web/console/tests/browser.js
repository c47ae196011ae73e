// Chromium for a test. Errors of the page's script, and whatever the content security policy refuses, fail it at the end.

import assert from 'node:assert/strict';
import path from 'node:path';
import axe from 'axe-core';
import { chromium } from 'playwright-core';
import { WITHIN_MS, run } from './cluster.js';

export class Browser {
  errors = [];

  static async start() {
    const executablePath = process.env.CHROMIUM ?? (await run('sh', ['-c', 'command -v chromium'])).stdout.trim();
    // No name but this machine's resolves, so nothing leaves it.
    const args = ['--disable-gpu', '--disable-quic', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost'];
    return Object.assign(new Browser(), { chromium: await chromium.launch({ executablePath, args }) });
  }

  /** A page in a browser profile of its own. */
  async open(url, options = {}) {
    const context = await this.chromium.newContext({ viewport: { width: 1360, height: 800 }, locale: 'en-US', ...options });
    context.setDefaultTimeout(WITHIN_MS);
    context.on('weberror', (error) => this.errors.push(error.error().stack));
    // A refused or broken request is logged as an error too; tests cause those on purpose.
    context.on(
      'console',
      (line) => line.type() === 'error' && !line.text().startsWith('Failed to load resource') && this.errors.push(line.text()),
    );
    context.on('dialog', (dialog) => dialog.accept());
    const page = await context.newPage();
    await page.goto(url);
    return page;
  }

  /** The console of a node, opened by somebody's link. */
  async signIn(cluster, name, { node = 1, query = 'project=demo', ...options } = {}) {
    const { link } = await cluster.as(name, 'console');
    const page = await this.open(`${cluster.url(node)}/?${query}${new URL(link).hash}`, options);
    await page.locator('nav').waitFor();
    return page;
  }

  /** Closes all pages, and fails if one had an error. */
  async reset() {
    await Promise.all(this.chromium.contexts().map((context) => context.close()));
    assert.deepEqual(this.errors.splice(0), []);
  }
}

export const sees = (within, text) => within.getByText(text).filter({ visible: true }).first().waitFor();
export const press = (within, name) => within.getByRole('button', { name, exact: true }).click();
export const column = (page, status) => page.locator(`[data-status="${status}"]`);
export const card = (within, hasText) => within.locator('.card', { hasText });

export async function view(page, id) {
  await page.locator(`nav a[href*="view=${id}"]`).click();
  await page.locator(`main.${id}`).waitFor();
}

/** Checks the page with axe and for its width, and keeps a picture of it in ZYFLOW_SCREENSHOTS. */
export async function inspect(page, name) {
  await page.locator('[aria-busy]').first().waitFor({ state: 'detached' });
  await page.screenshot({ path: path.join(process.env.ZYFLOW_SCREENSHOTS, `${name}.png`), caret: 'initial' });
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ['violations'] }));
  assert.deepEqual(
    violations.map(({ id, nodes }) => `${name}: ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
    [],
  );
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is wider than the screen`);
}
