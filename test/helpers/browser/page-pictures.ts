/**
 * Takes screenshots of the web UI for visual review: `npx node
 * test/helpers/browser/page-pictures.ts DIRECTORY [SCENE…]`. They show, at three screen sizes and in
 * both color schemes, clusters under load with faults, zones, and the timeline of a failing seed.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster, string } from '../../../lib/index.ts';
import { PageServer } from '../../../lib/local-cluster/web-ui/server.ts';
import { findBrowser, type PictureSize, TestBrowser } from './browser.ts';

const sizes: Readonly<Record<string, PictureSize>> = {
  laptop: { width: 1366, height: 768 },
  screen: { width: 1920, height: 1080 },
  phone: { width: 390, height: 844, isPhone: true },
};
const REQUEST_COUNT = 10_000;

const scenes = {
  5: () => showCluster(5),
  12: () => showCluster(12),
  50: () => showCluster(50),
  100: () => showOverview(100),
  1000: () => showOverview(1000),
  zones: showZones,
};

const [folder = 'pictures', ...wanted] = process.argv.slice(2);
fs.mkdirSync(folder, { recursive: true });
const browser = await TestBrowser.open(findBrowser()!);
try {
  for (const [name, show] of Object.entries(scenes)) {
    if (wanted.length === 0 || wanted.includes(name)) await show();
  }
} finally {
  await browser.close();
}

async function showCluster(nodes: number): Promise<void> {
  await using cluster = await Cluster.open({ nodes, threads: 2, durability: 'memory', seed: 1 });
  await using page = await PageServer.open(cluster);
  await browser.goTo(page.url);
  await browser.until(`document.querySelectorAll('.tile').length === ${nodes}`);
  await takePictures(`${nodes}-healthy`);
  const entries = cluster.bucket('entries', { codec: string });
  for (let index = 0; index < REQUEST_COUNT; index++) {
    if (index === REQUEST_COUNT / 2) await cluster.node('b').kill();
    if (index % 3 === 0) await entries.set(`key ${index}`, 'value');
    else await entries.get(`key ${index % 100}`);
  }
  await cluster.node('d').pause();
  await browser.evaluate(`document.querySelector('[data-node=c]').click()`);
  await browser.until(`document.querySelector('.tile.paused')`);
  await takePictures(String(nodes));
  await cluster.network.partition([['a', 'c']]);
  await browser.until(`document.querySelector('.boundary')`);
  await takePictures(`${nodes}-partitioned`);
}

async function showOverview(nodes: number): Promise<void> {
  await using cluster = await Cluster.open({ nodes, zones: 3, durability: 'memory', seed: 1 });
  await using page = await PageServer.open(cluster);
  await browser.goTo(page.url);
  await browser.until(`document.querySelector('.tile')`);
  await takePictures(`${nodes}-healthy`);
  for (const name of ['zone-2', 'd', 'n41', 'n77']) await cluster.node(name).kill();
  await cluster.node('i').pause();
  await browser.until(`document.querySelector('.is-paused')`);
  await takePictures(`${nodes}-zone-down`);
}

async function showZones(): Promise<void> {
  await using cluster = await Cluster.open({
    nodes: 9,
    zones: 3,
    zoneLatencyMs: 40,
    threads: 1,
    durability: 'memory',
    seed: 1,
  });
  await using page = await PageServer.open(cluster);
  const click = (selector: string) =>
    browser.evaluate(`document.querySelector('${selector}').click()`);
  const show = async (title: string, selector: string, count: number): Promise<void> => {
    await browser.until(`document.querySelectorAll('${selector}').length === ${count}`);
    await takePictures(`zones-${title}`);
  };
  await browser.goTo(page.url);
  await click('#load');
  await browser.until(`parseFloat(document.querySelector('figure b').textContent) > 10`);
  await show('healthy', '.zone', 3);
  await click('[data-zone=zone-1]');
  await click('[data-action=isolate]');
  await browser.until(`document.querySelector('#nodes').textContent.includes('hints')`);
  await show('isolated', '.boundary', 1);
  await click('[data-zone=zone-1]');
  await cluster.network.heal();
  await show('healed', '.boundary', 0);
  await (await cluster.plan().join('j').commit()).done;
  await show('joined', '.tile.running', 10);
  await (await cluster.plan().join('k').join('l').commit()).done;
  await show('12', '.segment.moved', 0);
  await cluster.network.partition([['a', 'e', 'h'], ['c']]);
  await show('split', '.boundary', 2);
}

async function takePictures(title: string): Promise<void> {
  for (const [name, size] of Object.entries(sizes)) {
    await browser.resize(size);
    // Phone screenshots show the full height of the page, not only the first screen.
    const height = await browser.evaluate<number>('document.documentElement.scrollHeight');
    if (size.isPhone) await browser.resize({ ...size, height });
    for (const scheme of ['light', 'dark'] as const) {
      await browser.setColorScheme(scheme);
      const file = path.join(folder, `${title}-${name}-${scheme}.png`);
      fs.writeFileSync(file, await browser.takePicture());
      console.log(file);
    }
  }
}
