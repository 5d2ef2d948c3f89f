/** In a real browser, the web UI changes only the item that the user sees, and only as the user has typed. */
import test, { type ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import { serve } from '../../../lib/emulators/serve.ts';
import { bytes, Cluster, string } from '../../../lib/index.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

const find = (selector: string): string => `document.querySelector(${JSON.stringify(selector)})`;
const TTL = '.editor [aria-label^=TTL]';
const ALERT = `${find('.editor [role=alert]')}?.textContent`;

async function openCluster(t: ExecutionContext, nodes = 1): Promise<Cluster> {
  const limits = { keyBytesMax: 8192 };
  const cluster = await Cluster.open({
    nodes,
    threads: 0,
    durability: 'memory',
    limits,
    requestTimeoutMs: 60_000,
  });
  t.teardown(() => cluster.close());
  return cluster;
}

/** Opens the Keys panel, and returns the actions of its user. */
async function openKeys(t: ExecutionContext, cluster: Cluster) {
  const page = await openPage(cluster);
  t.teardown(() => page.close());
  const browser = await TestBrowser.open(command!);
  t.teardown(() => browser.close());
  await browser.goTo(`${page.url}#keys`);
  await browser.until(find('.item'));
  const choose = (selector: string, value: string) =>
    browser.evaluate(`{
      const field = ${find(selector)};
      field.value = ${JSON.stringify(value)};
      field.dispatchEvent(new Event('change', { bubbles: true }));
    }`);
  const click = (label: string) =>
    browser.evaluate(
      `[...document.querySelectorAll('.editor button')].find((b) => b.textContent === '${label}').click()`,
    );
  return {
    browser,
    choose,
    click,
    async open(store: string, key: string): Promise<void> {
      await choose('#store', store);
      const row = `[...document.querySelectorAll('.item b')].find((b) => b.textContent === '${key}')`;
      await browser.until(row);
      await browser.evaluate(`${row}.click()`);
      await browser.until(find('.editor'));
    },
    /** Types over the content of a field. */
    async replace(selector: string, text: string): Promise<void> {
      await browser.evaluate(`${find(selector)}.focus(); ${find(selector)}.select()`);
      await (text === '' ? browser.evaluate("document.execCommand('delete')") : browser.type(text));
    },
    /** Returns the editor's error, or the empty string if the item was saved. */
    async save(): Promise<string> {
      await browser.evaluate(`${find('.editor [role=alert]')}.replaceChildren()`);
      await click('Save');
      await browser.until(`${ALERT} !== ''`);
      return browser.evaluate<string>(`${ALERT} ?? ''`);
    },
  };
}

testWithBrowser(
  'web UI: no row or editor of a store remains under the name of another',
  async (t) => {
    const cluster = await openCluster(t, 5);
    for (const name of ['first', 'second'])
      await cluster
        .map(name)
        .setMany(Array.from({ length: 60 }, (_, at) => [`${name} ${at}`, at] as const));
    const { browser, choose, open } = await openKeys(t, cluster);
    const controls = `document.querySelectorAll('.item, .editor, #more-items:not([hidden])').length`;

    // The user selects another map while the request of the Add button is in flight.
    await browser.evaluate(`{
    const { fetch } = window;
    const { promise, resolve } = Promise.withResolvers();
    window.release = resolve;
    window.fetch = async (url, options) => {
      if (!url.endsWith('readKeyTypes')) return fetch(url, options);
      const body = await (await fetch(url, options)).json();
      await promise;
      window.isReleased = true;
      return { ok: true, json: () => body };
    };
    ${find('#add-item')}.click();
  }`);
    await choose('#store', 'map second');
    await browser.evaluate('release()');
    await browser.until('window.isReleased');
    await open('map second', 'second 0');
    t.is(await browser.evaluate(find('.new .editor')), null);

    for (const id of ['a', 'b', 'c', 'd', 'e']) await cluster.node(id).kill();
    await choose('#store', 'map first');
    t.is(await browser.evaluate(controls), 0);
    await browser.until(`${find('.new + [role=status]')}.textContent.includes('Retrying')`);
    t.is(await browser.evaluate(controls), 0);
  },
);

testWithBrowser(
  'web UI: a value is stored as it was typed, and a new TTL leaves it unchanged',
  async (t) => {
    const cluster = await openCluster(t);
    const server = await serve(cluster, { port: 0 });
    t.teardown(() => server.close());
    const redis = new Redis(server.redisUrl);
    t.teardown(() => redis.disconnect());
    const map = cluster.map('texts', { codec: bytes });
    const bucket = cluster.bucket('texts', { codec: bytes });
    const stores = {
      'map texts': { set: map.set.bind(map), get: (key: string) => map.get(key) },
      'bucket texts': {
        set: bucket.set.bind(bucket),
        get: async (key: string) => (await bucket.get(key)).value,
      },
      'redis Redis': {
        set: (key: string, value: Buffer) => redis.set(key, value),
        get: (key: string) => redis.getBuffer(key),
      },
    };
    const untouched = [
      'a\r\nb\r\n',
      'a\r\nb\nc\r',
      '\ufeff{"a":1}\0',
      '{"2":1.0, "1":12345678901234567890}',
    ];
    const edits = [
      ['123', '1.50', '1.50'],
      ['123', '{"a": 1e3}', '{"a": 1e3}'],
      ['{"a":1}', '{\n  "2": 1.50,\n  "1": "\\u00e9 "\n}', '{"2":1.50,"1":"\\u00e9 "}'],
      ['a\r\nb', 'a\nb\nc', 'a\r\nb\r\nc'],
    ] as const;
    for (const { set } of Object.values(stores)) {
      for (const [at, text] of untouched.entries()) await set(`same ${at}`, Buffer.from(text));
      for (const [at, [text]] of edits.entries()) await set(`edit ${at}`, Buffer.from(text));
    }
    await redis.set('binary', Buffer.of(0xff, 0));
    await redis.hset('hash', 'b', '1', '2', 'x\r\n');
    await redis.zadd('scores', 1, 'ann');

    const { browser, choose, open, replace, save } = await openKeys(t, cluster);
    for (const [store, { get }] of Object.entries(stores)) {
      const textOf = async (key: string) => Buffer.from((await get(key))!).toString();
      for (const [at, text] of untouched.entries()) {
        await open(store, `same ${at}`);
        await replace(TTL, '5000');
        t.is(await save(), '');
        t.is(await textOf(`same ${at}`), text, store);
      }
      for (const [at, [, typed, stored]] of edits.entries()) {
        await open(store, `edit ${at}`);
        await replace('textarea', typed);
        t.is(await save(), '');
        t.is(await textOf(`edit ${at}`), stored, store);
      }
    }
    t.true((await redis.ttl('same 0')) > 0);

    // Looking at a value in other formats does not change it.
    for (const key of ['binary', 'same 0', 'same 1']) {
      const before = await redis.getBuffer(key);
      await open('redis Redis', key);
      for (const format of ['base64', 'json', 'text']) await choose('[aria-label=Format]', format);
      t.is(await save(), '');
      t.deepEqual(await redis.getBuffer(key), before, key);
    }
    await open('redis Redis', 'same 3');
    await choose('[aria-label=Format]', 'json');
    t.regex(
      await browser.evaluate<string>(`${find('textarea')}.value`),
      /1\.0,.*12345678901234567890/s,
    );

    await open('redis Redis', 'hash');
    await replace(TTL, '1.1e3');
    t.is(await save(), '');
    t.deepEqual(await redis.hvals('hash'), ['1', 'x\r\n']);
    await open('redis Redis', 'hash');
    await replace('textarea', '{"price": 1.50}');
    t.is(await save(), '');
    t.deepEqual(await redis.hgetall('hash'), { price: '1.50' });
    await open('redis Redis', 'scores');
    t.true(await browser.evaluate(`${find('textarea')}.readOnly`));
  },
);

testWithBrowser(
  'web UI: an invalid TTL or a rounded key is rejected, and only an empty TTL removes the expiry',
  async (t) => {
    const cluster = await openCluster(t);
    const codes = cluster.map<string, number>('codes', { codec: string, keyType: 'number' });
    await codes.set(1, 'secret', { ttlMs: 3_600_499 });
    const expiryNow = async () => (await codes.entry(1)).expiresMs;
    const before = await expiryNow();
    const { browser, click, open, replace, save } = await openKeys(t, cluster);
    await open('map codes', '1');
    for (const text of ['1e', '-', '0', '-5', '0.0001', '1e99']) {
      await replace(TTL, text);
      t.regex(await save(), /number of seconds/, text);
    }
    await click('Discard');
    await open('map codes', '1');
    await replace('textarea', 'other');
    t.is(await save(), '');
    t.is(await expiryNow(), before);
    await open('map codes', '1');
    await replace(TTL, '');
    t.regex(
      await browser.evaluate<string>(`${find('.editor code')}.textContent`),
      /ttlMs: Infinity/,
    );
    t.is(await save(), '');
    t.is(await expiryNow(), null);

    await browser.evaluate(`${find('#add-item')}.click()`);
    await browser.until(find('.new .editor'));
    await replace('.new [aria-label=Key]', '9007199254740993');
    t.regex(await save(), /would round/);
    await replace('.new [aria-label=Key]', '2');
    await replace(TTL, '1e');
    t.regex(await save(), /number of seconds/);
    t.is(await codes.count(), 1);
  },
);
