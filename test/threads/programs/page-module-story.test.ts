/** Tests in a real browser how the replay page shows the story of a module's failure. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { PageServer } from '../../../lib/local-cluster/web-ui/server.ts';
import { failureLink } from '../../../lib/local-cluster/web-ui/story-link.ts';
import type { Story } from '../../../lib/simulator/internal.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

const MARKUP = '<img src=x>';
const ARTICLE = `document.querySelector('#failure').textContent`;

/** Returns the name of each lane, followed by the text and the position of each of its bars. */
const LANES = `[...document.querySelectorAll('.lane')].map((lane) => [
  lane.querySelector('.name').textContent,
  ...[...lane.querySelectorAll('.level > *')].map(({ title, style }) => [title, style.left, style.width].join(' ')),
])`;

const hashOf = (story: Story): string =>
  new URL(failureLink({ title: 'Seed 1 failed', story, command: 'npx ringlet sim' })).hash;

testWithBrowser("web UI: a module's story has a lane for each instance", async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 0, durability: 'memory' });
  await using page = await PageServer.open(cluster);
  const browser = await TestBrowser.open(command!);
  t.teardown(() => browser.close());
  const rows = [
    { atMs: 0, endMs: 200, text: MARKUP, lane: 'app-1', hasFailed: true },
    { atMs: 500, endMs: 900, text: 'second', label: 'short', lane: 'app-2' },
  ];
  const sections = [{ heading: 'Calls', rows, omittedCount: 2 }];
  const lanes = [
    { name: 'app-1', faults: [{ atMs: 200, endMs: 600, text: 'kill app-1' }] },
    { name: 'app-2', faults: [] },
    { name: 'cluster', faults: [{ atMs: 800, text: MARKUP }] },
  ];
  const story = { sections, observations: ['It was retried.'], problem: 'größer' };
  const hash = hashOf({ ...story, lanes, notes: ['It follows a key.'] });
  await browser.goTo(`${page.url}story.html${hash}`);
  await browser.until(`/größer.*retried.*follows.*after 2 earlier.*ringlet sim/.test(${ARTICLE})`);
  t.deepEqual(await browser.evaluate(LANES), [
    ['app-1', 'kill app-1 20% 40%', `${MARKUP} 0% 20%`],
    ['app-2', 'second 50% 40%'],
    ['cluster', `${MARKUP} 80% 20%`],
  ]);
  const textsOf = (selector: string) =>
    browser.evaluate(`[...document.querySelectorAll('${selector}')].map((one) => one.textContent)`);
  t.deepEqual(await textsOf('#lanes .label'), ['kill app-1', MARKUP, 'short', MARKUP]);
  t.deepEqual(await textsOf('#lanes .key > *'), [
    'Call',
    'Failed call',
    'Less relevant call',
    'Fault',
  ]);
  const isWhole = `({ scrollWidth, clientWidth }) => scrollWidth <= clientWidth`;
  t.true(
    await browser.evaluate(`[...document.querySelectorAll('#lanes .label')].every(${isWhole})`),
  );
  await browser.evaluate(`document.querySelector('[aria-label="app-2"] .call').click()`);
  t.is(
    await browser.evaluate(`document.querySelector('tr[aria-current]').textContent`),
    '0.500 ssecond',
  );
  t.is(await browser.evaluate(`document.querySelectorAll('img').length`), 0);

  await browser.evaluate(`location.hash = '${hash.slice(0, 30)}'`);
  await browser.until(`document.querySelector('#summary').textContent.includes('is incomplete')`);
  t.is(await browser.evaluate(ARTICLE), '');
});
