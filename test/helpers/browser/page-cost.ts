/**
 * `npm run bench -- page`: measures the web UI's effect on throughput, and its longest frame time.
 * Runs with and without the UI alternate, so that other load on the machine affects both equally.
 * The benchmark needs a browser (see `test/helpers/browser/browser.ts`).
 */
import { Command } from 'commander';
import { readArguments } from '../../../bench/harness/command.ts';
import { median } from '../../../bench/harness/measurement.ts';
import { Cluster, string } from '../../../lib/index.ts';
import { openPage } from '../../../lib/local-cluster/web-ui/entry.ts';
import { integer } from '../../../lib/terminal/options.ts';
import { findBrowser, TestBrowser } from './browser.ts';

/** The goal for the throughput with the web UI open, as a fraction of the throughput without it. */
const RATIO_MIN = 0.95;
const ROUND_MS = 4000;
const KEY_COUNT = 1000;
/** Every fifth request is a write. */
const WRITE_EVERY = 5;

interface PageOptions {
  readonly nodes: number;
  readonly rate: number;
  readonly rounds: number;
}

const command = new Command('npm run bench -- page')
  .description("Measure the web UI's effect on throughput, and its longest frame time.")
  .option('--nodes <number>', 'number of nodes', integer(1, 1000), 50)
  .option('--rate <number>', 'requests per second', integer(1, 1_000_000), 5000)
  .option(
    '--rounds <number>',
    'number of rounds, each with and without the web UI',
    integer(1, 100),
    5,
  );
const { nodes, rate, rounds } = readArguments<PageOptions>(command);

await using cluster = await Cluster.open({ nodes, threads: 1, seed: 1 });
await using page = await openPage(cluster);
const entries = cluster.bucket('entries', { codec: string });
const browser = await TestBrowser.open(findBrowser()!);
try {
  await measure();
  const results = [];
  for (let round = 0; round < rounds; round++) {
    await browser.goTo('about:blank');
    const without = await measure();
    await browser.goTo(page.url);
    await browser.until(`document.querySelector('.tile')`);
    await browser.evaluate(`{
      window.frames = [];
      const note = (atMs) => { window.frames.push(atMs); requestAnimationFrame(note); };
      requestAnimationFrame(note);
    }`);
    const beside = await measure();
    const frames = await browser.evaluate<number[]>('window.frames');
    const gaps = frames.slice(1).map((atMs, index) => atMs - frames[index]!);
    results.push({ without, beside, longestFrameMs: Math.max(...gaps) });
  }
  const ratio = median(results.map(({ without, beside }) => beside / without));
  const frameMs = median(results.map(({ longestFrameMs }) => longestFrameMs));
  console.log(`Requests/s without the web UI: ${results.map(({ without }) => without).join(', ')}`);
  console.log(`Requests/s with the web UI: ${results.map(({ beside }) => beside).join(', ')}`);
  console.log(
    `Relative throughput with the web UI: ${ratio.toFixed(3)} (goal: at least ${RATIO_MIN}). Longest frame: ${frameMs.toFixed(0)} ms.`,
  );
  if (ratio < RATIO_MIN) process.exitCode = 1;
} finally {
  await browser.close();
}

/**
 * Sends requests at the target rate without waiting for earlier ones (an open loop).
 * @returns the completed requests per second
 */
async function measure(): Promise<number> {
  const startMs = performance.now();
  const requests: Promise<unknown>[] = [];
  for (let nowMs = startMs; nowMs < startMs + ROUND_MS; nowMs = performance.now()) {
    while (requests.length < ((nowMs - startMs) * rate) / 1000) {
      const key = `key ${(requests.length * 7) % KEY_COUNT}`;
      const isWrite = requests.length % WRITE_EVERY === 0;
      requests.push(isWrite ? entries.set(key, 'value') : entries.get(key));
    }
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  await Promise.all(requests);
  return Math.round((requests.length * 1000) / (performance.now() - startMs));
}
