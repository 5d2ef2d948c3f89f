/**
 * Tests a cluster's latency statistics, and checks its metrics against the rules of the Prometheus text
 * format.
 */
import test from 'ava';
import { assert } from '../../../lib/core/base/assert.ts';
import { Cluster, string } from '../../../lib/index.ts';
import { RequestLatencies } from '../../../workers/transport/request-latencies.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

interface Family {
  readonly type: string;
  /** The values by name and labels. */
  readonly samples: Map<string, number>;
}

const HEAD = /^# HELP (?<name>[a-z_]+) (?<help>\S.*)$/;
const SAMPLE =
  /^(?<name>[a-z_]+)(?<labels>\{[a-z_]+="[^"\\]*"(?:,[a-z_]+="[^"\\]*")*\})? (?<value>\S+)$/;

/**
 * Parses the text format, and throws if a rule is broken: each metric has one header, all its
 * samples follow that header, and no sample occurs twice.
 */
function parse(text: string): Map<string, Family> {
  assert(text.endsWith('\n'), 'the output must end with a newline');
  const families = new Map<string, Family>();
  const lines = text.slice(0, -1).split('\n');
  let current = '';
  for (let index = 0; index < lines.length; index++) {
    const line = lines[index]!;
    const head = HEAD.exec(line)?.groups;
    if (head !== undefined) {
      current = head.name!;
      assert(!families.has(current), `${current} has more than one header`);
      const [, type] = new RegExp(`^# TYPE ${current} (counter|gauge|histogram)$`).exec(
        lines[++index]!,
      )!;
      families.set(current, { type: type!, samples: new Map() });
      continue;
    }
    const sample = SAMPLE.exec(line)?.groups;
    assert(sample !== undefined, line);
    const { type, samples } = families.get(current)!;
    const name =
      type === 'histogram' ? sample.name!.replace(/_(bucket|sum|count)$/, '') : sample.name;
    assert(name === current, `${line} does not belong to the metric ${current}`);
    const id = `${sample.name}${sample.labels ?? ''}`;
    assert(!samples.has(id), `the sample ${id} is duplicated`);
    const value = Number(sample.value);
    assert(Number.isFinite(value), line);
    samples.set(id, value);
  }
  return families;
}

test('metrics() reports counters and histograms in valid Prometheus text format', async (t) => {
  t.timeout(120_000);
  await using cluster = await Cluster.open({
    nodes: ['a', 'b', 'c'].map((id) => ({ id })),
    threads: 1,
    dataDir: quickFolder(t),
    controlTimeoutMs: 60_000,
    requestTimeoutMs: 30_000,
  });
  const bucket = cluster.bucket('b', { codec: string });
  for (let index = 0; index < 20; index++) await bucket.put(`k${index}`, 'x');
  await bucket.get('k1');
  await bucket.delete('k1');
  await cluster.node('c').kill();
  await t.throwsAsync(bucket.get('k2', { r: 3, strict: true }), { code: 'RINGLET_UNAVAILABLE' });

  const families = parse(await cluster.metrics());
  for (const [name, { type, samples }] of families) {
    t.true(name.startsWith('ringlet_'), name);
    t.is(name.endsWith('_total'), type === 'counter', name);
    t.true(samples.size > 0, name);
  }
  const sampleOf = (name: string, labels: string) =>
    families.get(name)?.samples.get(`${name}{${labels}}`);
  t.is(sampleOf('ringlet_up', 'node="a"'), 1);
  t.is(sampleOf('ringlet_up', 'node="c"'), 0);
  t.is(sampleOf('ringlet_siblings_max', 'node="a"'), 1);
  t.true(sampleOf('ringlet_mailbox_taken_total', 'node="a"')! > 20);
  t.true(sampleOf('ringlet_mailbox_wait_seconds_total', 'node="a"')! > 0);
  t.true(sampleOf('ringlet_clock_entries_max', 'node="a"')! >= 1);
  t.is(sampleOf('ringlet_sent_records_total', 'node="a",reason="transfer"'), 0);
  t.is(sampleOf('ringlet_requests_failed_total', 'operation="get"'), 1);

  const { samples } = families.get('ringlet_request_duration_seconds')!;
  const buckets = [...samples].filter(([id]) => id.includes('_bucket{operation="put"'));
  const counts = buckets.map(([, count]) => count);
  t.deepEqual(
    counts,
    counts.toSorted((a, b) => a - b),
    'histogram buckets are cumulative',
  );
  t.regex(buckets.at(-1)![0], /le="\+Inf"/);
  t.is(counts.at(-1), 21);
  t.is(samples.get('ringlet_request_duration_seconds_count{operation="put"}'), 21);
  const successes = families.get('ringlet_request_success_duration_seconds')!.samples;
  t.is(samples.get('ringlet_request_duration_seconds_count{operation="get"}'), 3);
  t.is(successes.get('ringlet_request_success_duration_seconds_count{operation="get"}'), 2);

  const { get, put } = cluster.latencies();
  // A delete first reads the record, which counts as a get.
  t.deepEqual([get.count, get.failedCount, put.count, put.failedCount], [3, 1, 21, 0]);
  t.true(
    0 < put.p50Ms && put.p50Ms <= put.p99Ms && put.p99Ms <= put.p999Ms && put.p999Ms <= put.maxMs,
  );
});

test('latency percentiles and histograms include failed requests', (t) => {
  const latencies = new RequestLatencies();
  const nothing = { count: 0, failedCount: 0, meanMs: 0, p50Ms: 0, p99Ms: 0, p999Ms: 0, maxMs: 0 };
  t.deepEqual(latencies.report().get, nothing);
  for (let ms = 1; ms <= 1000; ms++) latencies.record('get', ms, ms > 990);
  latencies.record('repair', 5000, false);
  const { get, put } = latencies.report();
  t.deepEqual(put, nothing);
  t.deepEqual([get.count, get.failedCount, get.meanMs], [1000, 10, 500.5]);
  for (const [found, ms] of [
    [get.p50Ms, 500],
    [get.p99Ms, 990],
    [get.p999Ms, 999],
    [get.maxMs, 1000],
  ] as const) {
    t.true(Math.abs(found / ms - 1) < 0.002, `${found} for ${ms}`);
  }
  const { counts, count, sumMs } = latencies.buckets('get');
  t.deepEqual(counts, [0, 0, 1, 2, 5, 10, 25, 50, 100, 250, 500, 1000, 1000, 1000, 1000]);
  t.deepEqual([count, sumMs], [1000, 500_500]);
});

test('a cleanly closed cluster reports its record counts immediately after reopening', async (t) => {
  t.timeout(120_000);
  const options = { nodes: 3, threads: 1, dataDir: quickFolder(t), controlTimeoutMs: 60_000 };
  const countRecords = async (cluster: Cluster) => {
    const threads = await cluster.stats();
    const nodes = threads.flatMap((thread) => thread.nodes);
    return nodes.map(({ counters }) => [counters.recordCount, counters.uncountedCount]);
  };
  const expected = Array.from({ length: 3 }, () => [20, 0]);
  const first = await Cluster.open(options);
  const bucket = first.bucket('b', { codec: string });
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  await Promise.all(keys.map((key) => bucket.put(key, 'x', { w: 3 })));
  t.deepEqual(await countRecords(first), expected);
  await first.close();

  await using cluster = await Cluster.open(options);
  t.deepEqual(await countRecords(cluster), expected);
  const { samples } = parse(await cluster.metrics()).get('ringlet_records')!;
  t.deepEqual([...samples.values()], [20, 20, 20]);
});
