/** Tests the web UI of a running cluster in a real browser, and the requests that its server rejects. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import test from 'ava';
import { Cluster, string } from '../../../lib/index.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const cluster = await Cluster.open({
  threads: 1,
  durability: 'normal',
  // Short intervals make failure detection fast.
  background: { probeMs: 50, idleProbeMs: 100, downMs: 300 },
});
const page = await openPage(cluster);

test.after.always(async () => {
  await page.close();
  await cluster.close();
});

interface Sent {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

const root = new URL(page.url).pathname.slice(0, -1);

/** Returns only the status, because the response may be an endless stream. */
async function send(path: string, { method = 'GET', headers = {}, body = '' }: Sent = {}) {
  const sent = request(new URL(page.url), { path: root + path, method, headers, agent: false });
  sent.end(body);
  const [answer] = (await once(sent, 'response')) as [IncomingMessage];
  answer.on('error', () => {});
  sent.destroy();
  return answer.statusCode;
}

const json = { 'content-type': 'application/json' };
const kill: Sent = {
  method: 'POST',
  headers: json,
  body: '{"argument":{"type":"kill","nodes":["a"]}}',
};
const { host } = new URL(page.url);

const refused: readonly (readonly [status: number, path: string, sent: Sent])[] = [
  [403, '/', { headers: { host: 'ringlet.example' } }],
  [403, '/', { headers: { host: 'localhost.ringlet.example' } }],
  [403, '/', { headers: { host: 'localhost:80:80' } }],
  [403, '/view', { headers: { origin: 'http://localhost:3000' } }],
  [403, '/view', { headers: { 'sec-fetch-site': 'same-site' } }],
  [403, '/calls/act', { ...kill, headers: { ...json, origin: 'http://ringlet.example' } }],
  [403, '/calls/act', { ...kill, headers: { ...json, origin: 'null' } }],
  [403, '/calls/act', { ...kill, headers: { ...json, 'sec-fetch-site': 'cross-site' } }],
  [403, '/simulator.js', { headers: { 'sec-fetch-site': 'cross-site' } }],
  [404, '/server.ts', {}],
  [404, '/../server.ts', {}],
  [404, '/calls/toString', kill],
  [405, '/calls/act', {}],
  [405, '/view', { method: 'POST' }],
  [415, '/calls/act', { ...kill, headers: { 'content-type': 'text/plain' } }],
  [400, '/calls/act', { ...kill, body: '{' }],
  [400, '/calls/act', { ...kill, body: '{"argument":{"type":"close","nodes":[]}}' }],
  [400, '/calls/act', { ...kill, body: '{"argument":{"type":"kill","nodes":["z"]}}' }],
  [413, '/calls/act', { ...kill, body: ' '.repeat(2 ** 24 + 1) }],
];

test.serial(
  'web UI: cross-origin and malformed requests are rejected without side effects',
  async (t) => {
    for (const [status, path, sent] of refused) {
      t.is(await send(path, sent), status, `${path} ${JSON.stringify(sent).slice(0, 200)}`);
    }
    t.true(cluster.node('a').isUp);
    // Links from other sites and same-origin calls are allowed.
    const link = { headers: { 'sec-fetch-site': 'cross-site' } };
    for (const path of ['/', '/story.html']) t.is(await send(path, link), 200);
    const own = { ...json, origin: `http://${host}`, 'sec-fetch-site': 'same-origin' };
    t.is(await send('/calls/act', { ...kill, headers: own }), 200);
    t.false(cluster.node('a').isUp);
    await cluster.node('a').restart();
  },
);

test.serial(
  'web UI: a request without the secret is rejected, and does not learn it',
  async (t) => {
    await using other = await openPage(cluster);
    const wrong = new URL(other.url).pathname;
    t.regex(wrong, /^\/[\da-f]{32}\/$/);
    for (const start of ['/', wrong, `${root.slice(0, -1)}/`, `${root}0/`]) {
      for (const [path, sent] of [
        ['', {}],
        ['view', {}],
        ['calls/act', kill],
      ] as const) {
        const response = await fetch(`http://${host}${start}${path}`, sent);
        t.is(response.status, 403, start + path);
        t.false((await response.text()).includes(root));
      }
    }
    t.true(cluster.node('a').isUp);
    t.is((await fetch(page.url)).headers.get('referrer-policy'), 'same-origin');
  },
);

test.serial('web UI: requests through a forwarded local port are accepted', async (t) => {
  for (const host of ['localhost:9000', '127.0.0.1', '[::1]:80']) {
    t.is(await send('/', { headers: { host } }), 200, host);
    const own = { ...kill, headers: { ...json, host, origin: `http://${host}` }, body: '{' };
    t.is(await send('/calls/act', own), 400, `${host}, same origin`);
    const other = { ...own, headers: { ...own.headers, origin: 'http://localhost:3000' } };
    t.is(await send('/calls/act', other), 403, `${host}, cross-origin`);
  }
});

test.serial('web UI: a write that violates a unique index gets the status 409', async (t) => {
  const indexes = { byEmail: { fields: 'email', unique: true } };
  await cluster.map('accounts', { indexes }).set('ann', { email: 'a' });
  const save = (text: string) => {
    const store = { kind: 'map', name: 'accounts' };
    const argument = { store, key: '"eve"', version: null, value: { format: 'json', text } };
    return send('/calls/saveItem', { ...kill, body: JSON.stringify({ argument }) });
  };
  t.is(await save('{"email":"a"}'), 409);
  t.is(await save('{"email":"e"}'), 200);
});

test.serial('openPage() rejects a port that is in use or out of range', async (t) => {
  const port = Number(new URL(page.url).port);
  await t.throwsAsync(openPage(cluster, { port }), { code: 'EADDRINUSE' });
  await t.throwsAsync(openPage(cluster, { port: 65_536 }), { code: 'RINGLET_OPTION_INVALID' });
});

test.serial('web UI: the load generator keeps running when the page is reloaded', async (t) => {
  await using own = await openPage(cluster);
  /** Opens a page, takes its first view, and closes it again. */
  const look = async (work = async () => {}) => {
    const sent = request(`${own.url}view`, { agent: false }).end();
    const [answer] = (await once(sent, 'response')) as [IncomingMessage];
    const [view] = await once(answer, 'data');
    await work();
    // The server has seen the end when it has closed its side too.
    const closed = once(answer.socket, 'close');
    answer.on('error', () => {}).socket.end();
    await closed;
    return /"hasLoad":(\w+)/.exec(String(view))?.[1];
  };
  const load = (argument: boolean) => async () => {
    const body = JSON.stringify({ argument });
    await fetch(`${own.url}calls/load`, { method: 'POST', headers: json, body });
  };
  t.is(await look(load(true)), 'false');
  t.is(await look(load(false)), 'true');
  t.is(await look(), 'false');
});

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

testWithBrowser(
  'web UI: a user injects and heals faults with the keyboard and the mouse',
  async (t) => {
    const browser = await TestBrowser.open(command!);
    t.teardown(() => browser.close());
    const click = (selector: string) =>
      browser.evaluate(`document.querySelector('${selector}').click()`);
    const count = (selector: string) => `document.querySelectorAll('${selector}').length`;
    const title = `document.querySelector('#actions h2').textContent`;
    await browser.goTo(page.url);
    await browser.until(`${count('.tile.running')} === 5`);

    await click('#legend summary');
    await browser.until(`${count('#legend dd')} > 0`);
    await click('#legend summary');
    await browser.until(`${count('#legend dd')} === 0`);

    // Clicking a replica selects its node.
    const [[, owner]] = cluster.ring().owners as [[string, string]];
    const clickCopy = `document.querySelectorAll('.segment')[1].dispatchEvent(new Event('click', { bubbles: true }))`;
    await browser.evaluate(clickCopy);
    t.is(await browser.evaluate(count(`.tile[data-node=${owner}][aria-pressed=true]`)), 1);
    await browser.evaluate(clickCopy);
    t.is(await browser.evaluate(count('.tile[aria-pressed=true]')), 0);

    // Tab moves the focus from the diagram's nodes to its links, and then to the buttons.
    const focused = () =>
      browser.evaluate(`document.activeElement.ariaLabel ?? document.activeElement.id`);
    await browser.evaluate(`document.querySelector('header summary').focus()`);
    await browser.press('Tab');
    t.is(await focused(), 'Node a, running');
    const sign = `getComputedStyle(document.activeElement.querySelector('.focus')).visibility`;
    t.is(await browser.evaluate(sign), 'visible');
    await browser.press('ArrowRight');
    await browser.press('Enter');
    t.is(await browser.evaluate(title), 'Node b');
    await browser.press('Tab');
    t.is(await focused(), 'Link a to b: healthy');
    await browser.press('ArrowRight');
    await browser.press('Enter');
    t.is(await browser.evaluate(title), 'Nodes a, c');
    await browser.press('Enter');
    await browser.press('Tab');
    t.is(await focused(), 'several');

    // The arrow leads from a to b.
    await browser.evaluate(`document.querySelector('[data-node=a]').focus()`);
    await browser.press('ArrowRight');
    await browser.press('Enter');
    await browser.evaluate(`document.querySelector('[data-action=kill]').focus()`);
    const code = await browser.evaluate(`document.querySelector('#code').textContent`);
    t.is(code, "await cluster.node('b').kill();");
    await browser.press('Enter');
    await browser.until(count('.tile.down[data-node=b]'));
    t.false(cluster.node('b').isUp);
    const copies = cluster.ring().owners.flat();
    const copyCount = copies.filter((id) => id === 'b').length;
    t.is(await browser.evaluate(count('.segment.gone')), copyCount);

    // Other nodes store hints for b.
    const entries = cluster.bucket('entries', { codec: string });
    for (let index = 0; index < 30; index++) await entries.set(`key ${index}`, 'value');
    await browser.until(count('.owed'));
    await browser.until(`document.querySelector('figure b').textContent !== '0'`);
    // A line leads from each holder to the nodes that it keeps hints for, and not to all dead ones.
    await cluster.node('d').kill();
    const keys = Array.from({ length: 1000 }, (_, index) => `other ${index}`);
    const ownersOf = (key: string) => cluster.preferenceList(entries, key);
    await entries.set(
      keys.find((key) => !ownersOf(key).includes('b') && ownersOf(key).includes('d'))!,
      '',
    );
    const notes = `[...document.querySelectorAll('.notes')].map((note) => note.textContent)`;
    await browser.until(`${notes}.filter((text) => text.endsWith('for b, d')).length === 1`);
    t.is(await browser.evaluate(`${notes}.filter((text) => text.endsWith('for b')).length`), 2);
    t.is(await browser.evaluate(count('.owed')), 4);
    await cluster.node('d').restart();
    await click('[data-action=restart]');
    await browser.until(`${count('.tile.running')} === 5 && ${count('.owed')} === 0`);
    t.is(await browser.evaluate(count('.segment.gone')), 0);

    await click('#several');
    await click('[data-node=c]');
    await click('[data-action=isolate]');
    await browser.until(`${count('.boundary')} === 1 && ${count('.link.broken')} === 0`);
    await browser.until(`${count('.tile.cut-off')} === 2`);
    const summary = `document.querySelector('#summary').textContent`;
    t.regex(await browser.evaluate(summary), /^5 of 5 nodes running \(isolated: b, c\) · /);
    await click('[data-action=heal]');
    await browser.until(`${count('.boundary, .link.broken')} === 0`);

    await click('#several');
    await click('[data-node=c]');
    // All of its code can be seen on a laptop.
    await browser.resize({ width: 1366, height: 768 });
    const loss = `document.querySelector('[aria-label=Links] .number:last-of-type input')`;
    await browser.evaluate(`${loss}.value = 25`);
    await browser.evaluate(`document.querySelector('[data-action=slow]').focus()`);
    await browser.evaluate(`${loss}.value = 0`);
    const lowest = `document.querySelector('#code').getBoundingClientRect().top + document.querySelector('#code').scrollHeight`;
    t.true((await browser.evaluate<number>(lowest)) <= 768);
    await click('[data-action=slow]');
    await browser.until(`${count('.link.poor')} === 4`);
    await click('[data-action=heal]');
    const isSlow = `document.querySelector('.tile[data-node=c]').textContent.includes('slow disk (+200 ms)')`;
    await click('[data-action=slowDisk]');
    await browser.until(isSlow);
    await click('[data-action=resetDisk]');
    await browser.until(`!${isSlow}`);
    await click('[data-action=wipe]');
    await browser.until(count('.tile.down[data-node=c]'));
    await click('[data-action=restart]');
    // A person need not wait for one node before adding the next.
    for (let index = 0; index < 2; index++) await click('[data-action=join]');
    await browser.until(`${count('.tile.running')} === 7 && ${count('.segment.moved')} > 0`);
    t.is(cluster.ring().members.length, 7);

    // A failure is also shown next to the buttons, because the event log may be hidden.
    await click('#several');
    for (const id of ['a', 'b', 'd', 'e', 'f', 'g']) await click(`[data-node=${id}]`);
    await click('[data-action=leave]');
    await browser.until(`document.querySelector('#actions [role=alert]').textContent !== ''`);
    await browser.until(`${count('.outcome.failed')} === 1`);
    t.false(
      await browser.evaluate(
        `document.querySelector('#journal').textContent.includes('opened its store')`,
      ),
    );

    // No node can leave while a node is down. The UI shows the leaving nodes and the nodes that they wait for.
    for (const id of ['a', 'b', 'd', 'e', 'f']) await click(`[data-node=${id}]`);
    await click('[data-action=kill]');
    await browser.until(count('.tile.down[data-node=g]'));
    await click('[data-action=leave]');
    await browser.until(
      `document.querySelector('.down[data-node=g] .notes').textContent === 'leaving'`,
    );
    const waiting = `document.querySelector('#actions [role=status]').textContent`;
    t.is(
      await browser.evaluate(waiting),
      'c is leaving, g is leaving. The membership change is waiting for c, g to run again.',
    );
    await click('[data-action=restart]');
    await browser.until(`${waiting} === '' && ${count('.tile')} === 5`);

    await click('#load');
    await browser.until(`document.querySelector('#load').ariaPressed === 'true'`);
    await browser.until(`parseFloat(document.querySelector('figure b').textContent) > 10`);

    const bucket = '<img src="x">';
    cluster.events.publish({ type: 'copies', node: 'a', bucket, reason: 'as a test' });
    await browser.until(`document.querySelector('#journal').textContent.includes('${bucket}')`);
    t.is(await browser.evaluate(count('img')), 0);

    // Browsers open at most six connections to a server. A reloaded page shows the earlier events.
    for (let tab = 0; tab < 7; tab++) await browser.openTab(page.url);
    await browser.goTo(page.url);
    await browser.until(`document.querySelector('#journal').textContent.includes('${bucket}')`);
    const journal = await browser.evaluate<string>(
      `document.querySelector('#journal').textContent`,
    );
    t.true(journal.includes('b is down: killed'));
    t.true(journal.includes("await cluster.node('b').kill();done"));

    await page.close();
    await browser.until(count('.lost'));
  },
);
