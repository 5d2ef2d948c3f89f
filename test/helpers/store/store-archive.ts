/**
 * Archives of store files in `test/data/`, one for each released format, for compatibility tests.
 *
 * `npx node test/helpers/store/store-archive.ts PROJECT` creates the archive for the format that
 * the code in PROJECT writes. Never regenerate the archive of a released format.
 *
 * The archives of formats 7 and 10 were written with a `PART_BYTES_MAX` of 16 KiB, so that they have split
 * records. Those of formats 8, 9 and 11 were written with `--salvaged`, so that each is a salvaged file
 * with one gap. From format 9 on, that gap has an unconfirmed record.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import { keyAfter } from '../../../lib/core/base/address.ts';
import { entirePartitionGap, writeGap } from '../../../lib/core/store/gaps.ts';
import type { SpaceName } from '../../../lib/core/store/keyspace-id.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import { unconfirmedEntry } from '../../../lib/core/store/unconfirmed.ts';
import {
  bytesOf,
  flipByte,
  keyOf,
  partitionId,
  spaceOf,
  storeOptions,
  storeSuffixes,
} from './store-fixture.ts';

const FOLDER = path.join(import.meta.dirname, '../../data');
const STORE = 'a.db';

/** A record of an archived store. */
interface ArchivedRecord {
  readonly space: SpaceName;
  readonly partition: number;
  readonly key: string;
  readonly record: Uint8Array;
}

/**
 * Returns the contents of every archived store. Half of the records are in the WAL, and half are in
 * the tables and, in formats 4 and 5, in sorted runs. Some records are large.
 */
export function archivedRecords(): ArchivedRecord[] {
  const own = Array.from({ length: 60 }, (_, index) => {
    const record = index % 10 === 3 ? longRecord(index) : bytesOf(`value ${index}`);
    return { space: 'records', partition: index % 4, key: `key ${index}`, record } as const;
  });
  return [
    ...own,
    { space: 'hints', partition: 1, key: 'hint', record: longRecord(60) },
    { space: 'notes', partition: 0, key: 'note', record: bytesOf('noted') },
  ];
}

function longRecord(index: number): Uint8Array {
  return new Uint8Array(3000 * (index + 1)).fill(index);
}

/** Unpacks the archived store of a format, and returns the path of its database. */
export function unpackStore(format: number, folder: string): string {
  unpackArchive(`store-format-${format}`, folder);
  return path.join(folder, STORE);
}

/** Unpacks an archive, which is a compressed JSON object with the contents of files by path. */
export function unpackArchive(name: string, folder: string): void {
  const packed = fs.readFileSync(path.join(FOLDER, `${name}.json.br`));
  const files: Record<string, string> = JSON.parse(brotliDecompressSync(packed).toString());
  for (const [file, content] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(folder, file)), { recursive: true, mode: 0o700 });
    fs.writeFileSync(path.join(folder, file), Buffer.from(content, 'latin1'));
  }
}

function put(store: PartitionStore, records: readonly ArchivedRecord[]): void {
  for (const { space, partition, key, record } of records) {
    spaceOf(store, space).put(partitionId(partition), keyOf(key), record);
    store.commit();
  }
}

/** Fills a store and archives its files while it is open, as a killed process would leave them. */
async function packStore(project: string, isSalvaged: boolean): Promise<void> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-archive-'));
  const source = pathToFileURL(
    path.join(path.resolve(project), 'workers/storage/store/open-store.ts'),
  );
  const { openNodeStore } = (await import(
    source.href
  )) as typeof import('../../../workers/storage/store/open-store.ts');
  const file = path.join(folder, STORE);
  const limits = { bufferCountMax: 1000, bufferBytesMax: 2 ** 25 };
  const options = storeOptions(file, { durability: 'normal', limits });
  const records = archivedRecords();
  if (isSalvaged) {
    const first = openNodeStore(options);
    const [partition, from] = [partitionId(5), keyOf('lost')];
    writeGap(first.notes, { ...entirePartitionGap(partition), from, to: keyAfter(from) }, 1);
    const { key, record } = unconfirmedEntry(from, [bytesOf('a lost record')]);
    first.notes.put(partition, key, record);
    first.close();
    flipByte(file, 0);
  }
  for (const rest of [0, 2, 4]) {
    const earlier = openNodeStore(options);
    put(
      earlier,
      records.filter((_, index) => index % 6 === rest),
    );
    earlier.close();
  }
  const store = openNodeStore(options);
  put(
    store,
    records.filter((_, index) => index % 2 === 1),
  );
  const suffixes = storeSuffixes.filter((suffix) => fs.existsSync(file + suffix));
  const files = suffixes.map((suffix) => {
    const content = fs.readFileSync(file + suffix).toString('latin1');
    return [STORE + suffix, content];
  });
  store.discard();
  const format = fs.readFileSync(file).readUInt32BE(60);
  fs.rmSync(folder, { recursive: true });
  const target = path.join(FOLDER, `store-format-${format}.json.br`);
  fs.writeFileSync(target, brotliCompressSync(JSON.stringify(Object.fromEntries(files))), {
    flag: 'wx',
  });
  console.log(`${target}: ${fs.statSync(target).size} bytes`);
}

// Top-level `await` is avoided, because small test files are loaded with `require`, which does not
// allow it.
if (import.meta.main) packStore(process.argv[2] ?? '.', process.argv.includes('--salvaged'));
