/**
 * Takes the screenshots for the README and the guides: `npx node
 * test/helpers/browser/document-pictures.ts`.
 */
import fs from 'node:fs';
import { Cluster, string } from '../../../lib/index.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { findBrowser, TestBrowser } from './browser.ts';

const options = {
  threads: 1,
  durability: 'memory',
  seed: 1,
  // Short intervals make the failure detector notice a killed node quickly.
  background: { probeMs: 50, idleProbeMs: 100, downMs: 300 },
} as const;
const [KILL_AT_MS, LOAD_MS] = [35_000, 50_000];

await using cluster = await Cluster.open(options);
await using page = await openPage(cluster);
const browser = await TestBrowser.open(findBrowser()!);
try {
  await browser.resize({ width: 1366, height: 740 });
  await takeRequests();
  await takeNodes();
  await cluster.close();
  await takeZones();
} finally {
  await browser.close();
}

/** Captures a killed node, siblings, and the messages of a write that stores a hint. */
async function takeRequests(): Promise<void> {
  const press = (client: number, button: string) =>
    browser.evaluate(`{
      const box = document.querySelectorAll('.client')[${client}];
      [...box.querySelectorAll('button')].find((one) => one.textContent === '${button}').click();
    }`);
  const messages = (text: string) =>
    browser.until(
      `[...document.querySelectorAll('.step text')].some((one) => one.textContent.startsWith('${text}'))`,
    );
  await browser.goTo(`${page.url}#requests`);
  await browser.until(`document.querySelectorAll('.client').length === 2`);
  await press(1, 'Write');
  await messages('stored');
  const [owner] = cluster.preferenceList({ name: 'ringlet-page' }, 'cart');
  await cluster.node(owner!).kill();
  await browser.until(`document.querySelector('.tile.down')`);
  await press(0, 'Write');
  await messages('hint for');
  await browser.until(`document.querySelector('.kept .owed')`);
  await browser.until(`document.querySelector('#ring .owed')`);
  await save('requests');
  await cluster.node(owner!).restart();
}

/** Captures the last minute of a cluster under load, during which a node is killed. */
async function takeNodes(): Promise<void> {
  await browser.goTo(`${page.url}#nodes`);
  const entries = cluster.bucket('entries', { codec: string });
  const startMs = performance.now();
  const node = cluster.node('b');
  for (let index = 0; performance.now() < startMs + LOAD_MS; index++) {
    if (node.isUp && performance.now() > startMs + KILL_AT_MS) await node.kill();
    if (index % 3 === 0) await entries.set(`key ${index}`, 'value');
    else await entries.get(`key ${index % 100}`);
  }
  await save('nodes');
}

/** Captures nine nodes in three zones under load, with `zone-1` isolated. */
async function takeZones(): Promise<void> {
  await using zoned = await Cluster.open({
    threads: 1,
    durability: 'memory',
    seed: 1,
    nodes: 9,
    zones: 3,
    zoneLatencyMs: 40,
  });
  await using zonedPage = await openPage(zoned);
  await browser.goTo(zonedPage.url);
  await browser.until(`document.querySelector('.zone')`);
  await browser.evaluate(`document.querySelector('#load').click()`);
  // The charts need some time to fill, before and after the fault.
  await browser.until('performance.now() > 20_000');
  await zoned.network.partition([['a', 'd', 'g']]);
  await browser.until(`performance.now() > 35_000 && document.querySelector('.boundary')`);
  await save('zones');
}

async function save(name: string): Promise<void> {
  const file = `docs/pictures/${name}.png`;
  fs.writeFileSync(file, await browser.takePicture());
  console.log(file);
}
