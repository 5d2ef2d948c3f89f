/**
 * Takes screenshots of the web UI for visual review: `npx node
 * test/helpers/browser/page-pictures.ts DIRECTORY`. They show, at three screen sizes, a small and a
 * large cluster under load with one node killed and one paused, and the timeline of a failing seed.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster, string } from '../../../lib/index.ts';
import { LocalHttpServer } from '../../../lib/page/local-http-server.ts';
import { PageServer } from '../../../lib/page/server.ts';
import { drawPlan } from '../../../lib/sim/plan/draw-plan.ts';
import { storyAddress } from '../../../lib/sim/plan/plan-changes.ts';
import { brokenStoryFiles, failingFields } from './broken-story.ts';
import { findBrowser, type PictureSize, TestBrowser } from './browser.ts';

const sizes: Readonly<Record<string, PictureSize>> = {
  laptop: { width: 1366, height: 768 },
  screen: { width: 1920, height: 1080 },
  phone: { width: 390, height: 844, isPhone: true },
};
const REQUEST_COUNT = 10_000;

const folder = process.argv[2] ?? 'pictures';
fs.mkdirSync(folder, { recursive: true });
const browser = await TestBrowser.open(findBrowser()!);
try {
  for (const nodes of [5, 50]) await showCluster(nodes);
  await showStory();
} finally {
  await browser.close();
}

async function showCluster(nodes: number): Promise<void> {
  await using cluster = await Cluster.open({ nodes, threads: 2, durability: 'memory', seed: 1 });
  await using page = await PageServer.open(cluster);
  await browser.goTo(page.url);
  await browser.until(`document.querySelectorAll('.tile').length === ${nodes}`);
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
}

async function showStory(): Promise<void> {
  await using pages = await LocalHttpServer.open({ port: 0, files: await brokenStoryFiles() });
  await browser.goTo(`${pages.url}${storyAddress(drawPlan(54, failingFields), 'broken')}`);
  await browser.until(`document.querySelector('#moment') && !document.querySelector('.busy')`);
  await takePictures('story');
}

async function takePictures(title: string): Promise<void> {
  for (const [name, size] of Object.entries(sizes)) {
    await browser.resize(size);
    // Phone screenshots show the full height of the page, not only the first screen.
    const height = await browser.evaluate<number>('document.documentElement.scrollHeight');
    if (size.isPhone) await browser.resize({ ...size, height });
    const file = path.join(folder, `${title}-${name}.png`);
    fs.writeFileSync(file, await browser.takePicture());
    console.log(file);
  }
}
