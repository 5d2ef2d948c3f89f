/**
 * Converts a cluster's statistics to Prometheus-style metric families. It only reads existing
 * counters and opens no port, so the application serves the metrics on its own endpoint.
 *
 * Invariant: every counter of the nodes and stores is included. The types of the tables below
 * enforce this.
 */
import type { NodeCounters } from '../../actors/node.ts';
import { type MemoryUse, sumMemoryUse } from '../../lib/core/base/memory-use.ts';
import type {
  HistogramSample,
  Labels,
  MetricFamily,
  MetricSample,
} from '../../lib/core/base/metric-text.ts';
import type { DiskReport } from '../../lib/core/runtime/host.ts';
import type { StoreStats } from '../../lib/core/store/partition-store.ts';
import {
  type LatencyBuckets,
  latencyBoundsMs,
  measuredOperations,
  type RequestLatencies,
} from '../transport/request-latencies.ts';
import type { NodeStats, ThreadStats } from '../transport/thread-messages.ts';

/**
 * The name of a metric, with a label if it has one, and its help text. A name that ends in `_total`
 * is a counter, any other a gauge.
 */
type Metric = readonly [name: string, help: string];

const handoffRequests = 'Attempts to hand a hint off to its replica node, by outcome.';
const sentRecords = 'Records sent to nodes that were missing them, by reason.';
const sentBytes = 'Bytes of records sent to nodes that were missing them, by reason.';
const collections =
  'Tombstone garbage collection rounds that were abandoned without removing anything, by reason.';

const nodeMetrics: Readonly<Record<keyof NodeCounters, Metric>> = {
  getCount: [
    'coordinated_total{operation="get"}',
    'Requests that the node coordinated, by operation.',
  ],
  putCount: [
    'coordinated_total{operation="put"}',
    'Requests that the node coordinated, by operation.',
  ],
  scanCount: [
    'coordinated_total{operation="scan"}',
    'Requests that the node coordinated, by operation.',
  ],
  timeoutCount: [
    'coordinated_failed_total{reason="timeout"}',
    'Requests that the node coordinated and that failed, by reason.',
  ],
  refusedCount: [
    'coordinated_failed_total{reason="refused"}',
    'Requests that the node coordinated and that failed, by reason.',
  ],
  hedgeCount: [
    'hedged_reads_total',
    'Reads that were also sent to another replica because the first replicas were slow.',
  ],
  sessionSearchCount: [
    'session_searches_total',
    'Reads that queried more nodes because the first responses were older than the session.',
  ],
  fallbackCount: [
    'fallback_writes_total',
    'Writes that were sent to a fallback node instead of an unreachable replica node.',
  ],

  repairCount: ['sent_records_total{reason="read-repair"}', sentRecords],
  syncSentCount: ['sent_records_total{reason="anti-entropy"}', sentRecords],
  handoffSentCount: ['sent_records_total{reason="handoff"}', sentRecords],
  transferSentCount: ['sent_records_total{reason="transfer"}', sentRecords],
  releaseSentCount: ['sent_records_total{reason="release"}', sentRecords],
  syncSentBytes: ['sent_bytes_total{reason="anti-entropy"}', sentBytes],
  handoffSentBytes: ['sent_bytes_total{reason="handoff"}', sentBytes],

  recordCount: ['records', 'Intact records that the node stores.'],
  recordBytes: ['record_bytes', 'Size of the records that the node stores, in bytes.'],
  uncountedCount: [
    'uncounted_partitions',
    'Partitions whose records the node has not yet recounted after a crash.',
  ],
  siblingCountMax: ['siblings_max', 'Highest number of siblings seen in one record.'],
  vectorCountMax: ['clock_entries_max', 'Highest number of entries seen in one version vector.'],
  mergeCount: ['merges_total', 'Merges that changed a stored record.'],
  skewCount: [
    'clock_skews_total',
    'Timestamps that were too far in the future, which indicates clock skew.',
  ],
  amnesiaCount: [
    'amnesia_total',
    'Times the node detected that its store had lost earlier writes.',
  ],
  replacedCount: [
    'replaced_records_total',
    'Corrupt records that were replaced from another replica or by a new write.',
  ],
  staleCount: [
    'stale_records_total',
    'Incoming records that were rejected because they predate a tombstone garbage collection.',
  ],
  emptiedCount: [
    'emptied_partitions_total',
    'Partitions that were cleared for a rebuild because they missed tombstone garbage collection.',
  ],
  gapCount: ['gaps', 'Keys and key ranges that the node has lost to corruption.'],
  lostGapCount: ['lost_gaps', 'Lost keys and key ranges that no other replica can restore.'],
  behindCount: ['behind_partitions', 'Partitions for which the node may be missing data.'],
  owedCount: [
    'owed_partitions',
    'Partitions that are waiting for anti-entropy with their other replicas.',
  ],

  hintCount: ['hints', 'Hints that the node holds for other nodes.'],
  hintBytes: ['hint_bytes', 'Size of the hints that the node holds, in bytes.'],
  hintRefusedCount: [
    'hints_refused_total',
    'Hints that were rejected because hint storage was full.',
  ],
  hintDroppedCount: ['hints_dropped_total', 'Hints that were discarded because they were corrupt.'],
  handoffDeliveredCount: ['handoffs_total{outcome="delivered"}', handoffRequests],
  handoffStaleCount: ['handoffs_total{outcome="stale"}', handoffRequests],
  handoffRefusedCount: ['handoffs_total{outcome="refused"}', handoffRequests],
  handoffTimeoutCount: ['handoffs_total{outcome="timeout"}', handoffRequests],

  syncCount: ['syncs_total', 'Anti-entropy exchanges that the node started.'],
  syncFailedCount: [
    'syncs_failed_total',
    'Anti-entropy exchanges in which the other replica did not respond.',
  ],
  syncRangeCount: ['sync_ranges_total', 'Key ranges compared by anti-entropy.'],
  syncDifferentCount: [
    'sync_ranges_different_total',
    'Key ranges that anti-entropy found to differ.',
  ],
  syncKeyCount: [
    'sync_keys_total',
    'Keys that the node sent to other replicas for comparison during anti-entropy.',
  ],
  syncReceivedCount: [
    'sync_received_records_total',
    'Records that the node received during anti-entropy.',
  ],
  syncSettledCount: [
    'sync_settled_partitions_total',
    'Partitions that were waiting for anti-entropy and were then confirmed to be in sync.',
  ],

  scrubPassCount: [
    'scrub_passes_total',
    'Completed scrub passes, each of which checks all records for corruption.',
  ],
  scrubReadCount: ['scrub_read_records_total', 'Records and hints read by the scrub.'],
  scrubCorruptCount: ['scrub_damaged_records_total', 'Corrupt records found by the scrub.'],
  scrubBuiltCount: ['scrub_built_trees_total', 'Partitions whose hash trees the scrub has built.'],
  scrubMismatchCount: [
    'scrub_mismatches_total',
    'Hash trees that did not match the records of their partition.',
  ],
  scrubStrayCount: [
    'scrub_stray_records',
    'Records found by the last scrub pass for which this node is not a replica node.',
  ],

  collectionCount: ['collections_total', 'Tombstone garbage collection rounds that were started.'],
  collectedCount: ['collected_records_total', 'Tombstones removed by garbage collection.'],
  shortenedCount: [
    'shortened_clocks_total',
    'Version vectors that were pruned by garbage collection.',
  ],
  collectUnconfirmedCount: [
    'collect_unconfirmed_total',
    'Tombstones that were kept because a member did not confirm them.',
  ],
  collectNotClearCount: ['collections_vain_total{reason="not-clear"}', collections],
  collectTimeoutCount: ['collections_vain_total{reason="timeout"}', collections],
  collectDownCount: ['collections_vain_total{reason="down"}', collections],

  releasedCount: [
    'released_records_total',
    'Records that the node deleted because their partition moved to other nodes.',
  ],
  transferRecordCount: [
    'transfer_received_records_total',
    'Records received in partition transfers.',
  ],
  transferBytes: [
    'transfer_received_bytes_total',
    'Bytes of records received in partition transfers.',
  ],
  transferFailedCount: [
    'transfer_failed_batches_total',
    'Batch requests that failed during partition transfers.',
  ],
};

const storeMetrics: Readonly<Record<keyof StoreStats, Metric>> = {
  commitCount: ['store_commits_total', 'Commits made by the store.'],
  putCount: ['store_puts_total', 'Records written to the store.'],
  getCount: ['store_gets_total', 'Record lookups in the store.'],
  bufferedCount: [
    'store_buffered_records',
    'Records in the write buffer that are not yet in the sorted tables of the store.',
  ],
  bufferedBytes: ['store_buffered_bytes', 'Size of the records in the write buffer, in bytes.'],
  journalBytes: ['store_journal_bytes', 'Size of the journal (commit log), in bytes.'],
  corruptCount: ['store_damaged_total', 'Times the store read a corrupt row.'],
  isReadOnly: [
    'store_read_only',
    '1 if the store is read-only because the disk is full, otherwise 0.',
  ],
};

const mailMetrics = {
  mailboxCount: ['mailbox_messages', 'Messages waiting in the mailbox of the node.'],
  mailboxTakenCount: ['mailbox_taken_total', 'Messages that the node has taken from its mailbox.'],
  mailboxRefusedCount: [
    'mailbox_refused_total',
    'Messages that were rejected because the mailbox was full.',
  ],
  expiredCount: [
    'mailbox_expired_total',
    'Requests that were dropped because they timed out in the mailbox.',
  ],
} as const satisfies Partial<Record<keyof NodeStats, Metric>>;

const threadMetrics = {
  turnCount: [
    'turns_total',
    'Turns that the thread has run, each of which handles a batch of messages.',
  ],
  messageCount: ['messages_total', 'Messages that the thread has handled.'],
  droppedCount: [
    'dropped_messages_total',
    'Messages that were dropped because they were malformed or their recipient was not running.',
  ],
} as const satisfies Partial<Record<keyof ThreadStats, Metric>>;

const usedMemory = 'Memory that counts toward the budget, in bytes, by part.';

const memoryMetrics: Readonly<Record<keyof MemoryUse, Metric>> = {
  writeBufferBytes: ['memory_used_bytes{part="write-buffers"}', usedMemory],
  pageCacheBytes: ['memory_used_bytes{part="page-caches"}', usedMemory],
  readCacheBytes: ['memory_used_bytes{part="read-cache"}', usedMemory],
  itemCacheBytes: ['memory_used_bytes{part="item-cache"}', usedMemory],
  queueBytes: ['memory_used_bytes{part="queues"}', usedMemory],
  heapBytes: ['memory_used_bytes{part="heaps"}', usedMemory],
};

interface MetricsSource {
  readonly budgetBytes: number;
  readonly nodes: readonly { readonly id: string; readonly isUp: boolean }[];
  readonly threads: readonly ThreadStats[];
  readonly disks: DiskReport;
  readonly latencies: RequestLatencies;
}

/** Collects all metrics of a cluster. */
export function collectMetrics({
  nodes,
  threads,
  disks,
  latencies,
  budgetBytes,
}: MetricsSource): MetricFamily[] {
  const families = new Families();
  for (const { id, isUp } of nodes) {
    families.add(['up', '1 if the node is up, otherwise 0.'], { node: id }, isUp);
  }
  families.add(
    ['on_one_disk', '1 if acknowledged writes may exist on only one disk, otherwise 0.'],
    {},
    disks.isOnOneDisk,
  );
  for (const { path, status } of disks.folders.length > 1 ? disks.folders : []) {
    families.add(
      ['folder_ok', '1 if the data directory accepts writes, otherwise 0.'],
      { folder: path },
      status === 'ok',
    );
  }
  families.add(['memory_budget_bytes', 'Memory budget of the cluster, in bytes.'], {}, budgetBytes);
  families.addAll(memoryMetrics, sumMemoryUse(threads.map(({ memory }) => memory)), {});
  for (const thread of threads) {
    families.addAll(threadMetrics, thread, { thread: String(thread.threadIndex) });
    for (const node of thread.nodes) addNode(families, node);
  }
  return [...families.byName.values(), ...collectLatencies(latencies)];
}

function addNode(families: Families, node: NodeStats): void {
  const labels = { node: node.id };
  families.addAll(mailMetrics, node, labels);
  const wait = 'Total time that messages waited in the mailbox, in seconds.';
  families.add(['mailbox_wait_seconds_total', wait], labels, node.mailboxWaitedMs / 1000);
  families.addAll(nodeMetrics, knownCounters(node.counters), labels);
  families.addAll(storeMetrics, node.store, labels);
  const share = 'Throttle of background work, from 0.02 (fully throttled) to 1 (not throttled).';
  families.add(['background_share', share], labels, node.background.share);
  const open = node.transfers.filter(({ state }) => state !== 'filled' && state !== 'canceled');
  families.add(
    ['transfers', 'Partitions that are being transferred to the node.'],
    labels,
    open.length,
  );
}

/**
 * Replaces the record counts with `NaN` while a node is still recounting, because an alert would
 * mistake them for data loss.
 */
function knownCounters(counters: NodeCounters): NodeCounters {
  if (counters.uncountedCount === 0) return counters;
  return { ...counters, recordCount: Number.NaN, recordBytes: Number.NaN };
}

/** Groups samples by metric, in the order in which the metrics were first added. */
class Families {
  readonly byName = new Map<string, MetricFamily & { samples: MetricSample[] }>();

  /** Adds a sample for each metric in the table. */
  addAll<Name extends string>(
    metrics: Readonly<Record<Name, Metric>>,
    values: Readonly<Record<NoInfer<Name>, number | boolean>>,
    labels: Labels,
  ): void {
    for (const name of Object.keys(metrics) as Name[]) {
      this.add(metrics[name], labels, values[name]);
    }
  }

  /**
   * Adds one sample. @param value `NaN` if the value is unknown, in which case the metric gets no
   * sample.
   */
  add([metric, help]: Metric, labels: Labels, value: number | boolean): void {
    const [, name = '', label, text = ''] = /^(\w+)(?:\{(\w+)="(.*)"\})?$/.exec(metric) ?? [];
    let family = this.byName.get(name);
    if (family === undefined) {
      family = { type: name.endsWith('_total') ? 'counter' : 'gauge', name, help, samples: [] };
      this.byName.set(name, family);
    }
    if (Number.isNaN(value)) return;
    const own = label === undefined ? labels : { ...labels, [label]: text };
    family.samples.push({ labels: own, value: Number(value) });
  }
}

/**
 * Returns the latency metrics of the client that `Cluster.open` created. Clients in other threads
 * keep their own.
 */
function collectLatencies(latencies: RequestLatencies): MetricFamily[] {
  const all = measuredOperations.map((operation) => ({
    labels: { operation },
    ...latencies.buckets(operation),
  }));
  return [
    {
      type: 'histogram',
      name: 'request_duration_seconds',
      help: 'Latency of application requests, in seconds.',
      samples: all.map(({ labels, ...buckets }) => histogramSample(labels, buckets)),
    },
    {
      type: 'histogram',
      name: 'request_success_duration_seconds',
      help: 'Latency of application requests that succeeded, in seconds.',
      samples: measuredOperations.map((operation) =>
        histogramSample({ operation }, latencies.successBuckets(operation)),
      ),
    },
    {
      type: 'histogram',
      name: 'admission_wait_seconds',
      help: 'Time that map calls waited before they started, in seconds.',
      samples: [histogramSample({}, latencies.queue.successBuckets())],
    },
    {
      type: 'counter',
      name: 'admission_rejected_total',
      help: 'Map calls that failed before they started.',
      samples: [{ labels: {}, value: latencies.queue.buckets().failedCount }],
    },
    {
      type: 'counter',
      name: 'requests_failed_total',
      help: 'Application requests that failed.',
      samples: [
        ...all.map(({ labels, failedCount }) => ({ labels, value: failedCount })),
        { labels: { operation: 'scan' }, value: latencies.failedScanCount },
      ],
    },
  ];
}

function histogramSample(
  labels: Labels,
  { counts, count, sumMs }: LatencyBuckets,
): HistogramSample {
  const buckets = counts.map((below, index) => ({
    bound: latencyBoundsMs[index]! / 1000,
    count: below,
  }));
  return { labels, buckets, count, sum: sumMs / 1000 };
}
