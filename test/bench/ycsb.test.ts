/** The YCSB comparison runs briefly on every store that is installed. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { pageFile } from '../../bench/harness/page.ts';
import { findProgram } from '../../bench/harness/servers.ts';
import { stores } from '../../bench/ycsb/catalog.ts';
import { hasPackages } from '../../bench/ycsb/prerequisites.ts';
import type { Run } from '../../bench/ycsb/runs.ts';
import { folder, run } from './scripts.ts';

test.serial('every store begins the scans of YCSB E with only the loaded records', async (t) => {
  const results = path.join(folder, 'scans');
  const selection = ['--stores', 'map,sqlite', '--workloads', 'd,e', '--duration', '0.5'];
  await run('ycsb/main.ts', '--smoke', ...selection, '--results', results);
  const text = fs.readFileSync(path.join(results, 'ycsb-1.json'), 'utf8');
  const { rows, settings } = JSON.parse(text) as Run;
  t.deepEqual(
    rows.filter(({ labels }) => labels[0] === 'E').map(({ records }) => records),
    [settings.records, settings.records],
  );
});

test.serial('the YCSB comparison writes its table and its chart to a page', async (t) => {
  const page = path.join(folder, 'results.md');
  fs.copyFileSync(pageFile, page);
  // The test must not install packages, so a store without its client is treated as missing.
  const etcd = hasPackages(stores.etcd) ? findProgram('etcd') : null;
  const script = new URL('../../bench/ycsb/main.ts', import.meta.url).pathname;
  const { stderr } = await promisify(execFile)(
    process.execPath,
    [script, '--smoke', '--page', page],
    { env: { ...process.env, ETCD: etcd ?? path.join(folder, 'missing') } },
  );
  const text = fs.readFileSync(page, 'utf8');
  t.is(text.match(/measured at commit/g)?.length, 1);
  t.notRegex(text, /NaN|undefined/);
  const hasRedis = findProgram('redis-server') !== null;
  const installed = { bucket: true, map: true, sqlite: true, redis: hasRedis, etcd: etcd !== null };
  for (const [name, isInstalled] of Object.entries(installed)) {
    const { label } = stores[name as keyof typeof installed];
    const rows = text.match(new RegExp(`\\| ${label} \\| ops/s \\|.*`, 'g')) ?? [];
    const largeCount = name === 'map' || name === 'sqlite' ? 3 : 0;
    const rates = rows.join().match(/ [1-9][\d,]* ±/g) ?? [];
    t.is(rates.length, isInstalled ? 6 + largeCount : 0, name);
    t.is(stderr.includes(`Skipping ${name}.`), !isInstalled, name);
  }
  if (hasRedis) t.regex(text, /\| Redis \| \d.*2 replicas.*WAIT 1.*appendfsync always/);
  const cacheHitsOf = (label: string) => new RegExp(`\\| ${label} \\| ops/s.*\n.*\n.*Cache hits`);
  t.regex(text, cacheHitsOf('Ringlet map'));
  t.notRegex(text, cacheHitsOf('Ringlet map, cache off'));
  t.regex(text, /The rebalancing ended \d+ s after the join/);
  t.regex(text, /\| One hot key \| 12 \|/);
  const chart = fs.readFileSync(path.join(folder, /!\[.*\]\((.*)\)/.exec(text)![1]!), 'utf8');
  t.regex(chart, /^<svg .*>kill b<.*>restart b</s);
  t.notRegex(chart, /NaN|Infinity/);
});
