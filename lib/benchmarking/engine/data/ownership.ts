/**
 * Distinguishes the records that benchmarks have left in a data directory from an application's.
 *
 * Names cannot decide this, because a workload module often uses the application's own maps. YCSB
 * records are recognized by their encoding. For all other values, a benchmark saves a hash in the
 * directory after its run. The hashes are per value, so records may expire or be deleted later.
 * A value without a saved hash is recognized if loading the workload again produces exactly that value.
 *
 * Invariant: a value of unknown origin belongs to an application. A missing or corrupt file of
 * hashes therefore never puts data at risk.
 */
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { parseRecord } from '../../../../workers/internal.ts';
import { quote } from '../../../core/errors.ts';
import type { Cluster, ExportOptions } from '../../../index.ts';
import { asInput } from '../../../terminal/exit.ts';
import { writeOutputFile } from '../../../terminal/output-file.ts';
import { STAMP_BYTES } from '../consistency/write-tracker.ts';
import { isStandardRecord } from '../workload/records.ts';

/** The file has a header with its format number, followed by sorted big-endian 64-bit hashes. */
const HASHES_FILE = 'benchmark-hashes';
const HEADER = Buffer.from('ringlet benchmark hashes 1\n');
const HASH_BYTES = 8;

/**
 * Returns the name of a map or bucket with a value that no benchmark wrote, or `null`.
 * @param reference A cluster into which only the workload has been loaded.
 */
export async function findApplicationData(
  cluster: Cluster,
  scope: ExportOptions,
  reference?: { readonly cluster: Cluster; readonly hasStamps: boolean },
): Promise<string | null> {
  const hashes = readHashes(fileOf(cluster));
  const loadedHashOf = (value: StoredValue): bigint =>
    stableHashOf(value, reference?.hasStamps === true);
  const loaded = reference ? await sortedHashes(reference.cluster, loadedHashOf) : Buffer.alloc(0);
  for await (const value of valuesOf(cluster, scope)) {
    if (!hasHash(hashes, hashOf(value)) && !hasHash(loaded, loadedHashOf(value))) return value.name;
  }
  return null;
}

/** Records that benchmarks wrote all values in a cluster, which must have no application data. */
export async function markAsBenchmarkData(cluster: Cluster): Promise<void> {
  writeOutputFile(fileOf(cluster), Buffer.concat([HEADER, await sortedHashes(cluster, hashOf)]));
}

async function sortedHashes(cluster: Cluster, toHash: typeof hashOf): Promise<Buffer> {
  const hashes: bigint[] = [];
  for await (const value of valuesOf(cluster, {})) hashes.push(toHash(value));
  const content = Buffer.alloc(HASH_BYTES * hashes.length);
  let offset = 0;
  for (const hash of BigUint64Array.from(hashes).sort()) {
    offset = content.writeBigUInt64BE(hash, offset);
  }
  return content;
}

interface StoredValue {
  readonly kind: string;
  readonly name: string;
  readonly key: unknown;
  readonly bytes: Uint8Array;
  readonly expiresMs: number;
}

function hashOf({ kind, name, key, bytes, expiresMs }: StoredValue): bigint {
  const hash = createHash('sha256').update(JSON.stringify([kind, name, key, expiresMs]));
  return hash.update(bytes).digest().readBigUInt64BE();
}

/** Omits what differs in each load: the expiry time, and the write stamp if enough of the value remains. */
function stableHashOf(value: StoredValue, hasStamp: boolean): bigint {
  const isCut = hasStamp && value.bytes.length >= 2 * STAMP_BYTES;
  return hashOf({
    ...value,
    bytes: isCut ? value.bytes.subarray(0, -STAMP_BYTES) : value.bytes,
    expiresMs: 0,
  });
}

/** Yields each value with its key, except for standard YCSB records. */
async function* valuesOf(cluster: Cluster, scope: ExportOptions): AsyncGenerator<StoredValue> {
  // With an explicit `r`, the export also reads maps that have another replication factor.
  const r = Math.min(cluster.config.replication.n, cluster.ring().members.length);
  for await (const line of cluster.export({ ...scope, r, onWarning: () => {} })) {
    const record = parseRecord(line);
    if (!('values' in record)) continue;
    const { kind, name, key, values } = record;
    for (const { bytes, expiresMs } of values) {
      if (!isStandardRecord(key, bytes)) yield { kind, name, key, bytes, expiresMs };
    }
  }
}

function fileOf(cluster: Cluster): string {
  return path.join(cluster.config.dataDir!, HASHES_FILE);
}

function readHashes(file: string): Buffer {
  if (!fs.existsSync(file)) return Buffer.alloc(0);
  const content = asInput(`Cannot read ${quote(file)}`, () => fs.readFileSync(file));
  const isKnownFormat = HEADER.equals(content.subarray(0, HEADER.length));
  return isKnownFormat ? content.subarray(HEADER.length) : Buffer.alloc(0);
}

function hasHash(sorted: Buffer, hash: bigint): boolean {
  let [low, high] = [0, Math.floor(sorted.length / HASH_BYTES)];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const found = sorted.readBigUInt64BE(middle * HASH_BYTES);
    if (found === hash) return true;
    if (found < hash) low = middle + 1;
    else high = middle;
  }
  return false;
}
