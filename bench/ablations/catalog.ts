/**
 * The fast paths and heuristics of maps. Each has the source changes that switch it off, and the trials in which it
 * should matter most. CONTRIBUTING.md says when one may stay.
 */
import type { Change } from '../harness/source-changes.ts';
import type { Trial } from './workloads.ts';

export interface Ablation {
  readonly changes: readonly Change[];
  readonly trials: readonly Trial[];
}

function ablation(file: string, replace: string, by: string, ...trials: Trial[]): Ablation {
  return { changes: [{ file, replace, by }], trials };
}

const sequencer = 'lib/maps/sequencer';
const runner = `${sequencer}/pipeline/change-runner.ts`;
const runTransaction = 'lib/maps/api/transactions/run-transaction.ts';

export const ablations: Readonly<Record<string, Ablation>> = {
  prefetcher: ablation(runner, 'this.prefetcher.add(request);', ';', ['payments', 'slow-links']),
  'assume-new': ablation(runner, '!change.isContended ||', 'true ||', ['orders', 'warm']),
  'commit-delay': ablation(
    `${sequencer}/pipeline/pipeline.ts`,
    'last!.hasSuccessor?.() !== true',
    'true',
    ['few-orders', 'slow-disks'],
    ['few-orders', 'warm'],
  ),
  'stage-at-once': ablation(`${sequencer}/sequencer.ts`, 'runner.stageAtOnce(request)', 'null', [
    'sets',
    'warm',
  ]),
  'staged-reads': ablation(runTransaction, 'environment.items.isolation !== undefined', 'false', [
    'orders',
    'slow-disks',
  ]),
  'hot-keys': ablation(
    `${sequencer}/pipeline/hot-keys.ts`,
    'READER_COUNT_MAX = 4',
    'READER_COUNT_MAX = 0',
    ['orders', 'warm'],
  ),
  reservations: ablation(runTransaction, 'reserved = widen(wanted,', 'reserved = widen([],', [
    'slow-increments',
    'warm',
  ]),
  'carried-entries': ablation(`${sequencer}/commit/committer.ts`, 'mayCarry ? new', 'false ? new', [
    'separate-orders',
    'slow-disks',
  ]),
  'group-loader': ablation(
    `${sequencer}/cache/group-loader.ts`,
    'if (from === null ||',
    'if (true ||',
    ['carts', 'cold'],
  ),
  'map-loader': ablation(`${sequencer}/cache/map-loader.ts`, "!rows.admitsMiss('stream')", 'true', [
    'lookups',
    'cold',
  ]),
  'read-ahead': ablation(`${sequencer}/cache/read-ahead.ts`, 'count <= scan.limit', 'true', [
    'pages',
    'cold',
  ]),
  'confirm-scanned': ablation(
    `${sequencer}/tracking/written-keys.ts`,
    "scanned?.written instanceof WrittenKeys && 'item' in scanned",
    'false',
    ['migration', 'uncached'],
    ['migration', 'slow-links'],
  ),
  'count-summaries': ablation('actors/replica/count-index.ts', '256 * 1024', '0', [
    'counts',
    'warm',
  ]),
  'coordinated-counts': ablation(
    'lib/maps/contract/reads/count-slices.ts',
    'mustList || stop === from',
    'true',
    ['counts', 'slow-links'],
  ),
  'client-cache': ablation(
    `${sequencer}/sequencer.ts`,
    'this.environment.readCache !== false &&',
    'false &&',
    ['hot-lookups', 'client'],
  ),
  'snapshot-shortcuts': ablation(
    'lib/maps/api/transactions/view-reader.ts',
    'hasShortcuts ? new',
    'false ? new',
    ['screens', 'warm'],
  ),
  'followed-listings': ablation(
    'lib/maps/api/reads/one-state.ts',
    'found = await this.read();',
    'found = null;',
    ['pages-and-sets', 'uncached'],
  ),
  'pooled-fsyncs': ablation(
    'workers/storage/wal/file-syncer.ts',
    'threadPool.isCongested',
    'true',
    ['sets', 'warm'],
  ),
};
