/** Tests the Faults panel of the web UI in a real browser. */
import { CreateTableCommand, DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocumentClient, GetCommand, PutCommand } from '@aws-sdk/lib-dynamodb';
import test from 'ava';
import { serveCluster } from '../../../lib/cli/serve.ts';
import { serve } from '../../../lib/emulators/serve.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import type { FaultsUpdate } from '../../../lib/local-cluster/web-ui/faults/fault-calls.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
const server = await serve(cluster, { port: 0 });
const client = new DynamoDBClient({ ...settingsOf(server.url), maxAttempts: 1 });
const db = DynamoDBDocumentClient.from(client);

test.before(async () => {
  await db.send(
    new CreateTableCommand({
      TableName: 'users',
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
});

test.after.always(async () => {
  client.destroy();
  await server.close();
  await cluster.close();
});

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);
const linkIsHidden = `document.querySelector('#panels a[href="#faults"]').hidden`;
const items = `document.querySelectorAll('.met li')`;
const textOf = (selector: string) => `document.querySelector('${selector}').textContent`;
const fieldOf = (fault: string) => `document.querySelector('#fault-${fault}').value`;
const countOf = (fault: string) =>
  `document.querySelector('#fault-${fault}').closest('tr').lastChild.textContent`;

/** Sends a request that is throttled. */
async function meetFault(id: string): Promise<void> {
  const request = new GetCommand({ TableName: 'users', Key: { id } });
  await db.send(request).catch(() => {});
}

testWithBrowser('web UI: a user injects faults and sees the affected requests', async (t) => {
  await using page = await openPage(cluster, { server });
  const browser = await TestBrowser.open(command!);
  t.teardown(() => browser.close());
  const fill = (fault: string, value: number) =>
    browser.evaluate(`{
      const field = document.querySelector('#fault-${fault}');
      field.value = ${value};
      field.dispatchEvent(new Event('input', { bubbles: true }));
      field.focus();
    }`);

  // Faults that were set through the API persist unless the user changes them.
  await server.setFaults({ staleReads: 0.07, retriesSucceed: true });
  await browser.goTo(`${page.url}#faults`);
  await browser.until(`!${linkIsHidden} && ${fieldOf('staleReads')} === '7'`);
  await fill('throttled', 100);
  const code = 'await server.setFaults({ staleReads: 0.07, throttled: 1, retriesSucceed: true });';
  t.is(await browser.evaluate(textOf('#panel-faults code')), code);
  await browser.press('Enter');
  await browser.until(`${textOf('#journal')}.includes('${code}done')`);
  t.deepEqual(server.faults, { staleReads: 0.07, throttled: 1, retriesSucceed: true });

  await meetFault('ann');
  await browser.until(`${items}.length === 1 && ${countOf('throttled')} === '1'`);
  await meetFault('<img src=x>');
  await browser.until(`${items}.length === 2`);
  t.regex(
    await browser.evaluate(`${items}[0].textContent`),
    /^\d\d:\d\d:\d\d\.\d{3}ThrottlingGetItemusers .*<img src=x>/,
  );
  t.regex(await browser.evaluate(`${items}[1].textContent`), /ann/);
  t.is(await browser.evaluate(`document.querySelector('img')`), null);

  // The panel shows faults that are set through the API, and clears its list of affected requests.
  await server.setFaults({ throttled: 0.5, indexLagMs: 20, killed: ['c'] });
  await browser.until(`${fieldOf('indexLagMs')} === '20' && ${items}.length === 0`);
  t.is(await browser.evaluate(fieldOf('throttled')), '50');
  t.true(await browser.evaluate(`${textOf('#panel-faults table')}.includes('Killed nodesc')`));

  await browser.evaluate(`document.querySelector('#panel-faults [type=button]').click()`);
  await browser.until(`${fieldOf('throttled')} === '0'`);
  t.deepEqual(server.faults, {});
  t.true(cluster.node('c').isUp);
});

testWithBrowser(
  'web UI: a served cluster opens on the Keys panel, which works while most nodes are down',
  async (t) => {
    await db.send(new PutCommand({ TableName: 'users', Item: { id: 'ann' } }));
    t.true((await cluster.repair()).isComplete);
    await using page = await openPage(cluster, { server });
    const browser = await TestBrowser.open(command!);
    t.teardown(() => browser.close());
    t.teardown(() => server.setFaults());
    await browser.goTo(page.url);
    await browser.until(`!${linkIsHidden}`);
    const links = `[...document.querySelectorAll('#panels a')].map((link) => link.textContent)`;
    t.deepEqual(await browser.evaluate(links), ['Keys', 'Faults', 'Nodes', 'Requests', 'Jobs']);
    t.is(await browser.evaluate(textOf('#panels [aria-current=true]')), 'Keys');

    const isNoted = `!document.querySelector('#one-copy').hidden`;
    await server.setFaults({ killed: ['b', 'c'] });
    await browser.goTo('about:blank');
    await browser.goTo(page.url);
    await browser.until(`document.querySelector('.item b')?.textContent === 'ann' && ${isNoted}`);
    await server.setFaults();
    await browser.until(`!(${isNoted})`);
  },
);

testWithBrowser('web UI: the Faults panel is hidden if the cluster has no server', async (t) => {
  await using page = await openPage(cluster);
  const browser = await TestBrowser.open(command!);
  t.teardown(() => browser.close());
  await browser.goTo(`${page.url}#faults`);
  await browser.until(`document.querySelectorAll('.tile').length === 3`);
  t.true(await browser.evaluate(linkIsHidden));
  t.true(await browser.evaluate(`document.querySelector('#panel-faults').hidden`));
});

test('openPage() rejects a `server` option that is not a server object', async (t) => {
  const server = 'http://127.0.0.1:8000' as never;
  await t.throwsAsync(openPage(cluster, { server }), { code: 'RINGLET_OPTION_INVALID' });
});

test('web UI: `ringlet serve --page` shows the faults of its server', async (t) => {
  const remark = Promise.withResolvers<string>();
  const output = { isJson: false, say: () => {}, result: () => {}, remark: remark.resolve };
  const end = new AbortController();
  const ended = serveCluster(
    { port: 0, redisReads: 'last', seed: 1, like: 'dynamodb', page: true, lostAnswers: 0.5 },
    { output, signal: end.signal },
  );
  const [url] = /http:\S+/.exec(await remark.promise)!;
  const response = await fetch(`${url}calls/faultsMet`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"argument":0}',
  });
  const { result } = (await response.json()) as { result: FaultsUpdate };
  t.deepEqual(result.present, { lostAnswers: 0.5 });
  end.abort();
  await ended;
});

test('openPage() rejects a cluster that was not awaited before it opens a port', async (t) => {
  await t.throwsAsync(openPage(Promise.resolve() as never), { code: 'RINGLET_OPTION_INVALID' });
});
