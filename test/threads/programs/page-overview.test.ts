/** The web UI's overview of a large cluster, in a real browser. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

const all = (selector: string) => `[...document.querySelectorAll('${selector}')]`;

testWithBrowser(
  'web UI: a user finds the failed nodes and partitions of a large cluster',
  async (t) => {
    await using cluster = await Cluster.open({
      nodes: 66,
      zones: 3,
      threads: 1,
      durability: 'memory',
    });
    await using page = await openPage(cluster);
    const browser = await TestBrowser.open(command!);
    t.teardown(() => browser.close());
    const click = (selector: string) => browser.evaluate(`${all(selector)}[0].click()`);
    const texts = (selector: string) =>
      browser.evaluate<string[]>(`${all(selector)}.map((one) => one.textContent)`);
    const selected = () => texts('.cell[aria-pressed=true]');
    const search = async (query: string): Promise<void> => {
      await browser.evaluate('document.activeElement.blur()');
      await browser.press('/');
      await browser.until(`document.activeElement.matches('#node-finder input')`);
      await browser.type(query);
      await browser.press('Enter');
    };
    await browser.resize({ width: 1366, height: 768 });
    await browser.goTo(`${page.url}#requests`);
    await browser.until(`${all('[data-cell]')}.length === 66`);
    const { owners } = cluster.ring();
    t.deepEqual(await texts('#partition-strip .health-counts span'), [
      `all ${owners.length} healthy`,
    ]);

    // The ID `n` is also a part of `n26` and all later IDs.
    await search('n');
    await browser.press('Enter');
    t.deepEqual(await selected(), ['n']);
    await search('zone-2');
    t.deepEqual(await texts('#actions h2'), ['22 nodes: zone-2']);
    await click('[data-action=kill]');
    await browser.until(`${all('#journal .outcome')}[0]?.textContent === 'done'`);
    t.regex((await texts('#journal p')).join('\n'), /^Each of 22 nodes \(zone-2\) is down.*$/);

    await cluster.node('n60').kill();
    await browser.until(`${all('[data-cell].is-down')}.length === 23`);
    t.deepEqual(await texts('[aria-label=zone-2] .health-counts span'), ['all 22 down']);
    const failed = owners.filter((ids) => ids.includes('n60'));
    t.deepEqual(await texts('#partition-strip .health-counts span'), [
      `${owners.length - failed.length} degraded`,
      `${failed.length} without a majority`,
    ]);
    await click('#worst-partitions button');
    t.deepEqual((await selected()).sort(), failed[0]!.toSorted());

    await search('down zone-1');
    t.deepEqual(await selected(), ['n60']);
    await search('nowhere');
    t.deepEqual([await texts('.tile'), await selected()], [[], ['n60']]);

    await browser.evaluate(`${all('[data-zone=zone-1]')}[0].focus()`);
    for (const key of ['ArrowDown', 'ArrowRight', 'Enter'] as const) await browser.press(key);
    t.deepEqual(await selected(), ['d']);
    await browser.press('ArrowDown');
    const offset = (edge: string) =>
      browser.evaluate<number>(
        `document.activeElement.${edge} - ${all('[data-cell=d]')}[0].${edge}`,
      );
    t.is(await offset('offsetLeft'), 0);
    t.true((await offset('offsetTop')) > 0);

    await browser.resize({ width: 360, height: 800 });
    t.true(await browser.evaluate('document.documentElement.scrollWidth <= innerWidth'));
  },
);
