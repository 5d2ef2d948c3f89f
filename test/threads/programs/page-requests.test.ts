/** Tests the Requests panel of the web UI in a real browser: siblings, their resolution, and hinted handoff. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { PageServer } from '../../../lib/local-cluster/web-ui/server.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

test.serial('web UI: request tracing stops when the last browser tab disconnects', async (t) => {
  await using cluster = await Cluster.open({ threads: 1, durability: 'memory' });
  await using page = await PageServer.open(cluster);
  const call = async (name: string, argument: unknown) => {
    const headers = { 'content-type': 'application/json' };
    const sent = { method: 'POST', headers, body: JSON.stringify({ argument }) };
    const answer = await fetch(new URL(`calls/${name}`, page.url), sent);
    return ((await answer.json()) as { result: { id: number; isOver: boolean } }).result;
  };
  const views = await fetch(new URL('view', page.url));
  await cluster.node(cluster.preferenceList({ name: 'ringlet-page' }, 'cart')[0]!).kill();
  const { id } = await call('request', { type: 'write', key: 'cart', value: 'tea' });
  t.false((await call('follow', id)).isOver);
  await views.body!.cancel();
  await askUntil(async () => (await call('follow', id)).isOver);
});

testWithBrowser(
  'web UI: the Requests panel shows siblings from two clients, and hinted handoff to a restarted node',
  async (t) => {
    await using cluster = await Cluster.open({
      threads: 1,
      durability: 'memory',
      background: { probeMs: 50, idleProbeMs: 100, downMs: 300, handoffMs: 20 },
    });
    await using page = await PageServer.open(cluster);
    const browser = await TestBrowser.open(command!);
    t.teardown(() => browser.close());
    const all = (selector: string) =>
      `[...document.querySelectorAll('${selector}')].map(({ textContent }) => textContent)`;
    const press = (client: number, button: string) =>
      browser.evaluate(`{
      const box = document.querySelectorAll('.client')[${client}];
      [...box.querySelectorAll('button')].find((one) => one.textContent === '${button}').click();
    }`);
    const knows = (client: number, texts: string[]) =>
      browser.until(
        `${all(`.client:nth-child(${client + 1}) li`)}.sort().join() === '${texts.sort().join()}'`,
      );

    await browser.goTo(`${page.url}#requests`);
    await browser.until(`${all('.client')}.length === 2 && ${all('.tile')}.length === 5`);
    await press(0, 'Write');
    await knows(0, ['tea']);
    await press(1, 'Write');
    await knows(1, ['milk', '?']);
    await press(0, 'Read');
    await knows(0, ['milk', 'tea']);
    await browser.evaluate(`document.querySelector('.client input').value = '<img src="x">'`);
    await press(0, 'Write');
    t.regex(
      await browser.evaluate(`document.querySelector('#panel-requests code').textContent`),
      /\{ context \}/,
    );
    await knows(0, ['<img src="x">']);
    await press(1, 'Read');
    await knows(1, ['<img src="x">']);
    t.is(await browser.evaluate(`document.querySelectorAll('img').length`), 0);

    const [owner] = cluster.preferenceList({ name: 'ringlet-page' }, 'cart');
    await cluster.node(owner!).kill();
    await browser.until(`document.querySelector('.tile.down')`);
    await press(0, 'Write');
    await browser.until(`${all('.step text')}.includes('hint for ${owner}')`);
    await browser.until(`document.querySelector('.kept .owed')`);
    t.false((await browser.evaluate<string[]>(all('.step text'))).includes('handoff'));
    await browser.until(`${all('.copies .down .swatch')}.join() === '${owner}'`);
    await cluster.node(owner!).restart();
    await browser.until(`${all('.step text')}.includes('handoff')`);
    await browser.until(
      `document.querySelector('.kept') && !document.querySelector('.kept .owed')`,
    );
    await browser.until(`${all('.copies .text')}.join('') === '<img src="x">'.repeat(3)`);

    // Another key is unknown to both clients.
    await browser.evaluate(`{
    const key = document.querySelector('.key input');
    key.value = 'other';
    key.dispatchEvent(new Event('input'));
  }`);
    await knows(0, []);
    await browser.until(`${all('.copies .missing')}.length === 3`);
  },
);
