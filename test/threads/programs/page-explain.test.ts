/** Tests in a real browser how the web UI explains a key and marks faults. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { PageServer } from '../../../lib/local-cluster/web-ui/server.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { PageUser } from '../../helpers/browser/page-user.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

const textOf = (selector: string) =>
  `[...document.querySelectorAll('${selector}')].map(({ textContent }) => textContent).join('\\n')`;

testWithBrowser(
  'web UI: a read with R=1 on an isolated node is stale, and Explain says why',
  async (t) => {
    await using cluster = await Cluster.open({ nodes: 3, threads: 1, durability: 'memory' });
    await using page = await PageServer.open(cluster);
    const browser = await TestBrowser.open(command!);
    t.teardown(() => browser.close());
    const choose = (label: string, value: string) =>
      browser.evaluate(`document.querySelector('[aria-label="${label}"]').value = '${value}'`);
    const press = (scope: string, label: string) =>
      browser.evaluate(
        `[...document.querySelectorAll('${scope} button')].find((one) => one.textContent.includes('${label}')).click()`,
      );
    const send = async (label: string, count: number) => {
      await press('.client', label);
      await browser.until(`document.querySelectorAll('.history li').length === ${count}`);
    };
    await browser.goTo(`${page.url}#requests`);
    await browser.until(`document.querySelector('[aria-label="W for Client 1"]')?.length === 4`);
    await choose('W for Client 1', '3');
    await send('Write', 1);
    await browser.until(`${textOf('.step text')}.includes('3 of 3')`);
    await cluster.network.partition([['a']]);
    await browser.until(`${textOf('.fault-mark')}.includes('Network partition: a | b, c')`);
    await choose('W for Client 1', '');
    await choose('Coordinator node for Client 1', 'b');
    await choose('Value for Client 1 to write', '<img src=x>');
    await send('Write', 2);
    await choose('Coordinator node for Client 1', 'a');
    await choose('R for Client 1', '1');
    await send('Read', 3);
    t.regex(
      await browser.evaluate(textOf('.history li')),
      /^Client 1: read cart with R=1: tea \(version \w:1\)\nClient 1: write cart: <img src=x>/,
    );
    await browser.until(
      `new Set([...document.querySelectorAll('.copies li')].map(({ dataset }) => dataset.version)).size === 2`,
    );
    await press('#panel-requests', 'Explain');
    await browser.until(
      `${textOf('.conclusion')}.startsWith('Read 3 missed write 2: R was 1, and node a was isolated.')`,
    );
    t.is(await browser.evaluate(`document.querySelectorAll('img').length`), 0);
    await press('.history', 'W=3');
    await browser.until(`${textOf('.step text')}.includes('3 of 3')`);

    await browser.evaluate(`location.hash = '#keys'`);
    await browser.until(`document.querySelector('.items li button')`);
    await browser.evaluate(`document.querySelector('.items li button').click()`);
    await browser.until(`${textOf('.editor button')}.includes('Explain')`);
    await press('.editor', 'Explain');
    await browser.until(`${textOf('.editor .explanation')}.includes('missed write 2')`);
  },
);

testWithBrowser(
  'web UI: Explain names the concurrent writes of siblings that no read has returned',
  async (t) => {
    const user = await PageUser.open(t, { nodes: 3 });
    const { cluster } = user;
    await user.click('.tile[data-node=a]');
    await user.click('[data-action=isolate]');
    await user.sees('#summary', /isolated: a\)/);
    await user.click('[href="#requests"]');
    for (const [client, node] of [
      ['Client 1', 'a'],
      ['Client 2', 'b'],
    ] as const) {
      await user.choose(`[aria-label="Coordinator node for ${client}"]`, node);
      await user.choose(`[aria-label="W for ${client}"]`, '1');
      await user.click(`[aria-label="${client}"] button`, 'Write');
      await user.sees('.history', new RegExp(`^${client}: write cart with W=1: (tea|milk)`));
    }
    await cluster.network.heal();
    await cluster.repair();
    await user.click('[href="#keys"]');
    await user.sees('.item-notes', /2 siblings/);
    await user.click('.item');
    await user.click('.editor button', 'Explain');
    await user.sees(
      '.conclusion',
      /^The key has 2 siblings, .*: write 1 and write 2 were concurrent/,
    );
    t.notRegex(await user.text('.explanation p'), /no stale read, sibling/);

    // An edit of one sibling survives a look at the other.
    await user.type('textarea', 'both');
    for (const label of ['Sibling 2', 'Sibling 1']) await user.click('.editor button', label);
    t.deepEqual(await user.read('textarea', 'value'), ['both']);
  },
);
