// Who gets in: links, sessions, tokens, a real OpenID provider, and MCP with the protocol's TypeScript client.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import { after, afterEach, describe, it } from 'node:test';
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/sdk/client/streamableHttp.js';
import Provider from 'oidc-provider';
import { Browser, inspect, press, sees } from './browser.js';
import { Cluster, WITHIN_MS, freePort, listen, program, run, until } from './cluster.js';

const provider = http.createServer();
const [issuer, port] = [`http://127.0.0.1:${await listen(provider)}`, await freePort()];
const [site, secret] = [`https://localhost:${port}`, 'a secret: with +/% in it'];
const grants = ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'];
provider.on(
  'request',
  new Provider(issuer, {
    clients: [{ client_id: 'zyflow', client_secret: secret, grant_types: grants, redirect_uris: [`${site}/login/oidc/callback`] }],
    claims: { email: ['email', 'email_verified'], profile: ['name'] },
    features: { deviceFlow: { enabled: true } },
    findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, email: id, email_verified: true }) }),
  }).callback(),
);

async function withTlsAndProvider(id, { dir }) {
  if (id !== 3) return '';
  await run('openssl', 'req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout web.key -out web.pem'.split(' '), { cwd: dir });
  fs.writeFileSync(`${dir}/secret`, `${secret}\n`, { mode: 0o600 });
  return `[console]\nurl = "${site}"\nlisten = "127.0.0.1:${port}"\ncert = "web.pem"\nkey = "web.key"
    [console.oidc]\nissuer = "${issuer}"\nclient_id = "zyflow"\nclient_secret_file = "secret"\ndomain = "example.com"\n`;
}
const [cluster, browser] = await Promise.all([Cluster.start(3, withTlsAndProvider), Browser.start()]);

const post = (path, body, headers = {}, node = 1) =>
  fetch(cluster.url(node) + path, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
const bearer = (token) => ({ authorization: `Bearer ${token}` });
const status = async (token, line, node) => (await post('/api/command', line.split(' '), bearer(token), node)).status;
const linkOf = async (name) => new URL((await cluster.as(name, 'console')).link).hash.slice(1);
const sessionIn = (response) => response.headers.get('set-cookie').match(/=(\w+)/)[1];
const tokenOf = async (name, role, life = '1h') => (await cluster.as(name, 'auth', 'token', 'test', '--role', role, '--for', life)).token;

async function atProvider(page, address) {
  await page.locator('[name=login]').fill(address);
  await page.locator('[name=password]').fill('any');
  await press(page, 'Sign-in');
  await press(page, 'Continue');
}

describe('access', () => {
  afterEach(() => browser.reset());
  after(() => Promise.all([cluster.stop(), browser.chromium.close(), provider.close()]));

  it('takes a link once in the whole cluster, and for nothing else', async () => {
    const link = await linkOf('ann');
    for (const kind of ['zyl_', 'zys_', 'zyt_']) assert.equal(await status(link.replace('zyl_', kind), 'task list'), 401);
    const tries = await Promise.all([1, 2, 3, 1, 2, 3].map((node) => post('/login/link', link, {}, node)));
    assert.deepEqual(tries.map((each) => each.status).sort(), [200, 403, 403, 403, 403, 403]);
    await sees(await browser.open(`${cluster.url()}/#${link}`), 'this link was used already');
    const session = sessionIn(tries.find((each) => each.ok));
    for (const node of [1, 2, 3]) assert.equal(await status(session, 'task list', node), 200);
    assert.equal((await post('/login/link', session)).status, 403);
    assert.equal((await post('/logout', null, bearer(session))).status, 200);
    await until('the end of the session on another node', async () => (await status(session, 'task list', 2)) === 401);
  });

  it('lets sessions and tokens do no more than they should', async () => {
    const [admin, member] = await Promise.all(['dev', 'ann'].map(async (name) => sessionIn(await post('/login/link', await linkOf(name)))));
    assert.equal(await status(admin, 'auth grant bob reader'), 200);
    assert.equal(await status(member, 'auth grant ann admin'), 403);
    assert.equal((await post('/api/joins', null, bearer(member))).status, 403);
    assert.equal(await status(admin, 'auth token longer'), 403);
    assert.equal(await status(await tokenOf('dev', 'admin'), 'auth grant bob admin'), 403);
    assert.equal(await status(member, `--profile ${cluster.dir}/client.toml auth grant ann admin`), 403);
    assert.equal(await status(member, 'log --limit=1 --to=99999999'), 200);
    const [{ endpoint }] = await cluster.zyflow('status');
    const grpc = http2.connect(`https://${endpoint}`, { rejectUnauthorized: false });
    const call = { ':method': 'POST', ':path': '/zyflow.v1.Admin/CreateJoinToken', 'content-type': 'application/grpc', ...bearer(admin) };
    const [answer] = await once(grpc.request(call).end(Buffer.alloc(5)), 'response').finally(() => grpc.destroy());
    assert.match(decodeURIComponent(answer['grpc-message']), /a session works over HTTP only/);
    const file = cluster.file(1, 'add-login');
    for (const line of [`change create a/tasks.md --project demo --from ${file}`, `spec check ${file}`, 'checkout list']) {
      assert.match(
        (await (await post('/api/command', line.split(' '), bearer(admin))).json()).error,
        /this command isn't available over HTTP/,
      );
    }
    assert.equal(await status(member, '--author bob task comment add-login#1.1 hello'), 200);
    assert.equal((await cluster.zyflow('task', 'comment', 'add-login#1.1')).items[0].author, 'ann');
  });

  it('refuses other hosts and other pages', async () => {
    const token = bearer(await tokenOf('ann', 'reader'));
    async function get(path, headers) {
      const [response] = await once(http.get(cluster.url() + path, { headers: { ...token, ...headers } }), 'response');
      return response.destroy().statusCode;
    }
    for (const path of ['/', '/api/events', '/api/nodes', '/mcp']) {
      assert.notEqual(await get(path, { origin: cluster.url() }), 403, path);
      for (const headers of [{ host: 'other.example' }, { origin: cluster.url(2) }, { origin: 'null' }])
        assert.equal(await get(path, headers), 403, path);
    }
    assert.deepEqual([await get('/metrics', { host: 'node.example' }), await get('/metrics', { origin: cluster.url(2) })], [200, 403]);
    assert.match((await fetch(cluster.url())).headers.get('content-security-policy'), /^default-src 'none'; script-src 'self';/);
    assert.equal((await (await post('/api/command', ['x'.repeat(2 << 20)], token)).json()).code, 'E-LIMIT');
    assert.equal((await post('/login/link', 'x'.repeat(20_000))).status, 401);
  });

  it('ends a stream when its token does', async () => {
    // Again, where the machine was so slow that the token had ended before the stream began.
    const token = await until('a stream that ends', async () => {
      const token = await tokenOf('ann', 'reader', '3s');
      const stream = await fetch(`${cluster.url()}/api/events`, { headers: bearer(token), signal: AbortSignal.timeout(WITHIN_MS) });
      return (await stream.text()).startsWith('data: ') && token;
    });
    assert.equal(await status(token, 'task list'), 401);
  });

  it('signs people in at the provider, over TLS, if they were given a role', async () => {
    const page = await browser.open(`${site}/?view=changes`, { ignoreHTTPSErrors: true });
    const signIn = () => page.getByRole('link', { name: 'Sign in with' }).click();
    await signIn();
    await atProvider(page, 'eve@example.com');
    await sees(page, 'eve has no role in this cluster');
    await inspect(page, 'sign-in-provider');
    await cluster.zyflow('auth', 'grant', 'eve', 'reader', '--project', 'demo');
    await signIn();
    await sees(page, 'openspec/changes/add-login/tasks.md');
    const [{ name, value, httpOnly, secure, sameSite }] = await page.context().cookies(site);
    assert.deepEqual([name, httpOnly, secure, sameSite], ['__Host-zyflow-dev-session', true, true, 'Strict']);
    assert.equal(await status(value, 'task set add-login#1.2 --status done'), 403, 'the group `clients` is for certificates');
    await press(page, 'Sign out');
    await sees(page, 'Sign in to ZyFlow');
    await page.goto(`${site}/login/oidc/callback?code=1&state=2`);
    await sees(page, 'in another browser');
  });

  it('signs in a machine without a browser', async () => {
    await cluster.zyflow('auth', 'grant', 'fay', 'admin');
    const login = run(program('zyflow'), ['login', cluster.url(3)], { timeout: 120_000 });
    let said = '';
    login.child.stderr.on('data', (chunk) => (said += chunk));
    const [, address, code] = await until('a code', () => said.match(/open (\S+) and enter the code (\S+)\n/));
    const page = await browser.open(`${address}?user_code=${code}`);
    await press(page, 'Continue');
    await atProvider(page, 'fay@example.com');
    const who = await post('/api/command', ['auth', 'who'], bearer((await login).stdout.trim()));
    assert.equal((await who.json()).items[0].name, 'fay');
    assert.equal(await status((await login).stdout.trim(), 'auth grant bob admin'), 403);
    await assert.rejects(run(program('zyflow'), ['login', cluster.url(1)]), /no section \[console.oidc\]/);
  });

  it('serves a coding agent over MCP, in the name of its token', async () => {
    async function agent(headers) {
      const client = new Client({ name: 'test', version: '1' });
      await client.connect(new StreamableHTTPClientTransport(new URL(`${cluster.url(2)}/mcp`), { requestInit: { headers } }));
      assert.equal((await client.listTools()).tools.length, 6);
      return async (name, given) => (await client.callTool({ name, arguments: given })).content[0].text;
    }
    await assert.rejects(agent({}), /aren't signed in/);
    await cluster.change('demo', 'tools', ['Write the index']);
    const [gil, reader] = [await agent(bearer(await tokenOf('gil', 'member'))), await agent(bearer(await tokenOf('gil', 'reader')))];
    assert.match(await reader('task_find', { text: 'Write the index' }), /todo tools#1.1 Write the index/);
    assert.match(await gil('task_next', { change: 'tools' }), /claimed by: gil/);
    const finish = { task: 'tools#1.1', status: 'done', comment: 'It takes 2 MB.' };
    assert.match(await reader('task_update', finish), /^E-DENIED/);
    assert.match(await gil('task_update', { ...finish, author: 'bob' }), /unknown field `author`/);
    assert.match(await gil('task_update', finish), /^set, commented/);
    assert.match(await gil('task_update', finish), /^nothing changed/);
    await cluster.untilFileHas(1, 'tools', '- [x] 1.1 Write the index');
    await cluster.zyflow('--node', '2', 'auth', 'remove', 'gil');
    await until('the end of the token', () =>
      gil('task_find', {}).then(
        () => false,
        (error) => /revoked/.test(error.message),
      ),
    );
  });
});
