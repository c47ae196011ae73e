// A cluster of real nodes for a test, started by `zyflow dev` from the programs in ZYFLOW_PROGRAMS.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export const run = promisify(execFile);
export const program = (name) => path.join(process.env.ZYFLOW_PROGRAMS, name);
export const WITHIN_MS = 60_000;

/** Waits until `look` gives something, and gives that. */
export async function until(what, look) {
  let cause;
  for (const end = Date.now() + WITHIN_MS; Date.now() < end; await pause(20)) {
    const found = await (async () => look())().catch((error) => void (cause = error));
    if (found) return found;
  }
  throw new Error(`${what} didn't happen`, { cause });
}

/** Has a server listen on loopback, and gives its port. */
export async function listen(server, port = 0) {
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return server.address().port;
}

/** A free port below those that outgoing connections take. */
export function freePort() {
  return until('a free port', async () => {
    const server = net.createServer();
    const port = await listen(server, 10_000 + Math.floor(Math.random() * 10_000));
    await once(server.close(), 'close');
    return port;
  });
}

export class Cluster {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'zyflow-test-'));
  dir = path.join(this.folder, 'dev');
  nodes = new Map();

  /** `more(id, cluster)` gives what is added to the configuration of a node. */
  static async start(count, more = () => '') {
    const cluster = new Cluster();
    const dev = spawn(program('zyflow'), ['dev', '--nodes', count, '--dir', cluster.dir], { stdio: ['ignore', 'pipe', 'inherit'] });
    let said = '';
    dev.stdout.on('data', (chunk) => (said += chunk));
    try {
      await until('a cluster', () => said.includes('ready:'));
      await until('a cluster with rights', () => cluster.zyflow('auth', 'grant', 'dev', 'admin'));
    } finally {
      dev.kill();
    }
    await once(dev, 'exit');
    // From here on the test owns the processes, so that it can end and start each.
    for (const [, id, url] of said.matchAll(/^node (\d+) .* metrics (\S+)\/metrics/gm)) {
      const config = path.join(cluster.dir, `node-${id}.toml`);
      fs.appendFileSync(config, `\n${await more(Number(id), cluster)}`);
      cluster.nodes.set(Number(id), { url, config });
    }
    process.on('exit', () => cluster.nodes.forEach((node) => node.process?.kill('SIGKILL')));
    await Promise.all([...cluster.nodes.keys()].map((id) => cluster.restart(id)));
    return cluster;
  }

  async restart(id) {
    const node = this.nodes.get(id);
    node.process = spawn(program('zyflowd'), ['run', '--config', node.config], { stdio: 'ignore' });
    await until(`the start of node ${id}`, async () => (await fetch(`${node.url}/readyz`)).ok);
  }

  async kill(id) {
    const { process } = this.nodes.get(id);
    if (process.kill('SIGKILL')) await once(process, 'exit');
  }

  async stop() {
    await Promise.all([...this.nodes.keys()].map((id) => this.kill(id)));
    fs.rmSync(this.folder, { recursive: true, maxRetries: 5 });
  }

  url(id = 1) {
    return this.nodes.get(id).url;
  }

  /** Runs `zyflow` as the administrator, and gives its JSON. */
  zyflow(...words) {
    return this.as('dev', ...words);
  }

  /** The same as a person with a client's certificate. */
  async as(name, ...words) {
    const usual = path.join(this.dir, 'client.toml');
    const profile = name === 'dev' ? usual : path.join(this.dir, `${name}.toml`);
    if (!fs.existsSync(profile)) {
      const certs = path.join(this.dir, 'certs');
      await run('sh', [fileURLToPath(new URL('../../../../deploy/certificates.sh', import.meta.url)), certs, 'dev', 'client', name]);
      const own = (_, key) => `${key} = "${certs}/client-${name}.${key === 'cert' ? 'pem' : 'key'}"`;
      fs.writeFileSync(profile, fs.readFileSync(usual, 'utf8').replace(/^(cert|key) = .*$/gm, own));
    }
    const options = ['--profile', profile, '-o', 'json', '--yes', '--timeout', '30s'];
    return JSON.parse((await run(program('zyflow'), [...options, ...words], { maxBuffer: 1 << 26 })).stdout);
  }

  /** Makes the change `name` of these tasks, numbered from 1.1 on. */
  async change(project, name, titles) {
    const file = path.join(this.folder, 'plan.md');
    fs.writeFileSync(file, `## 1. Work\n\n${titles.map((title, index) => `- [ ] 1.${index + 1} ${title}\n`).join('')}`);
    await this.zyflow('change', 'create', `openspec/changes/${name}/tasks.md`, '--project', project, '--from', file);
  }

  /** The file of a change of the project `demo` in a node's checkout. */
  file(id, change) {
    return path.join(this.dir, `checkout-${id}/openspec/changes/${change}/tasks.md`);
  }

  untilFileHas(id, change, text) {
    return until(`\`${text}\` in checkout ${id}`, () => fs.readFileSync(this.file(id, change), 'utf8').includes(text));
  }

  /** Two checkouts replace the same words, the first by `ours` and the second, which hasn't heard of that, by `theirs`. */
  async contradict(change, words, ours, theirs) {
    const edit = (id, by) => fs.writeFileSync(this.file(id, change), fs.readFileSync(this.file(id, change), 'utf8').replace(words, by));
    await Promise.all([1, 2].map((id) => this.untilFileHas(id, change, words)));
    await this.zyflow('checkout', 'pause', path.join(this.dir, 'checkout-2'));
    edit(1, ours);
    await this.untilFileHas(3, change, ours);
    edit(2, theirs);
    await this.zyflow('checkout', 'resume', path.join(this.dir, 'checkout-2'));
    await until('a conflict', async () => (await this.zyflow('conflict', 'list', '--change', change)).items.length);
  }
}
