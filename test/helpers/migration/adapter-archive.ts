/**
 * An archived data directory in which the Keyv and abstract-level adapters of release 0.11.0 have stored
 * values in buckets. It was closed while three of its five nodes were down, so its last writes are hints.
 *
 * `npx node test/helpers/migration/adapter-archive.ts PACKAGE` has created the archive, where PACKAGE is
 * that release's directory in `node_modules`. Never regenerate it.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { brotliCompressSync } from 'node:zlib';
import type { RingletStore } from '../../../lib/adapters/keyv.ts';
import type { RingletLevel } from '../../../lib/adapters/level.ts';
import { unpackArchive } from '../store/store-archive.ts';

const ARCHIVE = 'adapter-buckets-0.11.0';
const KEY_COUNT = 800;
const YEAR_MS = 365 * 86_400_000;

/** The names of the adapters. The application has a map and some bucket keys under each of them. */
export const NAMES = { keyv: 'products', level: 'users' } as const;

/** The key of Keyv that has a TTL. */
export const EXPIRING_KEY = 'expiring';

/** The keys of abstract-level that buckets or maps do not store unchanged, in hexadecimal. */
const BINARY_KEYS = ['', '00', '000100', '610001', 'ff', 'fff5c0fbc1', 'fff5c0fbc1028000', 'ffff'];

const indexes = Array.from({ length: KEY_COUNT }, (_, index) => index);
const keyOf = (index: number): string => `k${String(index).padStart(3, '0')}`;
const hexOf = (text: string): string => Buffer.from(text).toString('hex');
const envelopeOf = (value: unknown): string => JSON.stringify({ value });
const isDeleted = (index: number): boolean => index % 10 === 1;
const isHinted = (index: number): boolean => index % 10 === 2;
const lastValueOf = (index: number): string => `${isHinted(index) ? 'new' : 'old'} ${index}`;

/** Returns the serialized values of Keyv. Two of them stand for compression and a custom serializer. */
export function archivedKeyvValues(): Record<string, string> {
  const kept = indexes.filter((index) => !isDeleted(index));
  return {
    compressed: 'eJyrVipLzClNVbIyrAUAF8EEAQ==',
    custom: '{"json":{"value":1}}',
    [EXPIRING_KEY]: envelopeOf('soon'),
    ...Object.fromEntries(kept.map((index) => [keyOf(index), envelopeOf(lastValueOf(index))])),
  };
}

/** Returns the entries of abstract-level in key order, with hexadecimal keys. */
export function archivedLevelEntries(): [key: string, value: string][] {
  const kept = indexes.filter((index) => !isDeleted(index));
  const entries: [string, string][] = [
    ...BINARY_KEYS.map((key): [string, string] => [key, `binary ${key}`]),
    ...kept.map((index): [string, string] => [hexOf(keyOf(index)), lastValueOf(index)]),
  ];
  return entries.sort(([one], [other]) => (one < other ? -1 : 1));
}

export function unpackAdapters(directory: string): string {
  unpackArchive(ARCHIVE, directory);
  return directory;
}

async function packAdapters(release: string): Promise<void> {
  const load = (file: string) =>
    import(pathToFileURL(path.resolve(release, 'dist/lib', file)).href);
  const { Cluster, json } = (await load('index.js')) as typeof import('../../../lib/index.ts');
  const Store = (await load('embedding/adapters/keyv.js')).RingletStore as typeof RingletStore;
  const Level = (await load('embedding/adapters/level.js')).RingletLevel as typeof RingletLevel;
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-archive-'));
  const cluster = await Cluster.open({ dataDir, partitions: 16 });
  const [store, level] = [new Store(cluster, NAMES.keyv), new Level(cluster, NAMES.level)];
  const put = (index: number, value: string) =>
    Promise.all([store.set(keyOf(index), envelopeOf(value)), level.put(keyOf(index), value)]);

  for (const name of Object.values(NAMES)) {
    await cluster.map(name).set(keyOf(0), { price: 12 });
    await cluster.bucket(name, { codec: json() }).put('cart', { value: 1 });
  }
  const tokens = { codec: json(), lastWriterWins: true, ttlMs: 19 * YEAR_MS };
  await cluster.bucket(NAMES.level, tokens).put('token', 'secret');
  for (const key of BINARY_KEYS) await level.put(key, `binary ${key}`, { keyEncoding: 'hex' });
  for (const [key, value] of Object.entries(archivedKeyvValues()).slice(0, 3))
    await store.set(key, value, key === EXPIRING_KEY ? 19 * YEAR_MS : null);
  await store.set('expired', envelopeOf('gone'), 1);
  await Promise.all(indexes.map((index) => put(index, `old ${index}`)));
  const deleted = indexes.filter(isDeleted).map(keyOf);
  await store.deleteMany(deleted);
  await level.batch(deleted.map((key) => ({ type: 'del', key })));
  await cluster.repair();

  for (const id of ['c', 'd', 'e']) await cluster.node(id).kill();
  await Promise.all(indexes.filter(isHinted).map((index) => put(index, lastValueOf(index))));
  await cluster.close();

  const files = fs
    .readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
    .filter((file) => fs.statSync(path.join(dataDir, file)).isFile())
    .filter((file) => !file.startsWith('ringlet.'))
    .map((file) => [file, fs.readFileSync(path.join(dataDir, file), 'latin1')]);
  fs.rmSync(dataDir, { recursive: true });
  const target = path.join(import.meta.dirname, '../../data', `${ARCHIVE}.json.br`);
  const packed = brotliCompressSync(JSON.stringify(Object.fromEntries(files)));
  fs.writeFileSync(target, packed, { flag: 'wx' });
}

if (import.meta.main) packAdapters(process.argv[2]!);
