/**
 * `ringlet replay carts`: writes a shop's invoices to a cluster as shopping carts while it injects
 * node and network faults, and finally compares every cart with the file. Each invoice is a cart,
 * and each invoice line is one update.
 */

import type { Cluster, ClusterConfig, ClusterOptions } from '../index.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import {
  type ClusterArguments,
  clusterLine,
  clusterOptionsOf,
  clusterSettings,
} from '../terminal/options.ts';
import { formatCount, formatTable, type Output, plural, round } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import { isRepaired, type Repair, waitUntilRepaired } from '../terminal/repair.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import { cartCodec, mergeCarts } from './demo/carts/cart.ts';
import { type CartCheck, CartReplay } from './demo/carts/cart-replay.ts';
import { type InvoiceSurvey, readInvoices, surveyInvoices } from './demo/carts/invoices.ts';
import {
  CHAOS_ANTI_ENTROPY_MS,
  Chaos,
  type ChaosCounts,
  checkChaos,
  checkNoOtherData,
  REPAIR_MS_MAX,
} from './demo/chaos/chaos.ts';
import { FaultInjector } from './demo/chaos/fault-injector.ts';

/** The options of `ringlet replay carts`, as parsed by Commander. */
export interface ReplayArguments extends ClusterArguments {
  readonly clients: number;
  /** The fraction of the lines after which a node is killed, or infinity for never. */
  readonly killAt: number;
  /** The fraction of the lines after which the network is partitioned, or infinity for never. */
  readonly partitionAt: number;
  /** True if a random schedule of many faults replaces `killAt` and `partitionAt`. */
  readonly chaos?: boolean;
  readonly strict?: boolean;
  readonly lines?: number;
}

const BUCKET = 'carts';

/**
 * The timeout is short, so that a request that a network partition blocks is soon retried on
 * another node.
 */
const REQUEST_TIMEOUT_MS = 1000;

/**
 * The network stays partitioned for this fraction of the lines, but at most for {@link PARTITION_MS_MAX}.
 */
const PARTITION_FRACTION = 0.02;
const PARTITION_MS_MAX = 3000;

/**
 * The killed node is restarted halfway between the kill and the end of the file, or after this time
 * if that is sooner.
 */
const DOWN_MS_MAX = 30_000;

/** The maximum number of invalid or failed lines that are printed. The rest are only counted. */
const BROKEN_LINES_NAMED = 20;

interface FaultEvent {
  readonly line: number;
  readonly second: number;
  readonly what: string;
}

/** The result of adding all lines. */
interface ReplayResult {
  readonly lines: number;
  readonly brokenLines: number;
  readonly seconds: number;
  /** The number of faults of each type that `--chaos` injected, or `null` without that option. */
  readonly chaos: ChaosCounts | null;
  /** True if all planned faults were injected. */
  readonly isComplete: boolean;
}

export async function replayCarts(
  file: string,
  given: ReplayArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { output, signal } = terminal;
  const survey = await surveyInvoices(file, given.lines ?? Number.POSITIVE_INFINITY, signal);
  const { lineCount } = survey;
  const work = async (cluster: Cluster) => {
    if (given.chaos) {
      checkChaos(cluster.config);
      await checkNoOtherData(cluster, BUCKET, signal);
    }
    output.say(`file      ${file}, ${plural(lineCount, 'line')}`);
    output.say(`cluster   ${clusterLine(cluster.config)}`);
    output.say(`clients   ${given.clients}`);
    if (given.chaos) output.say(`chaos     anti-entropy every ${CHAOS_ANTI_ENTROPY_MS} ms`);
    output.say();

    const carts = cluster.bucket(BUCKET, { codec: cartCodec, resolve: mergeCarts });
    const replay = new CartReplay(carts, given.clients, signal);
    const events: FaultEvent[] = [];
    const replayed = await addLines(file, survey, given, replay, cluster, events, terminal);
    const repair = await waitUntilRepaired(cluster, REPAIR_MS_MAX, signal);
    const { check, checkSeconds } = await checkCarts(replay);
    const outcome = { replay, replayed, repair, check, checkSeconds, events };
    report(cluster.config, given, outcome, output);
    return hasPassed(outcome) ? ExitStatus.Ok : ExitStatus.Failed;
  };
  return withCluster(optionsOf(given), terminal, work, given.chaos);
}

function optionsOf(given: ReplayArguments): ClusterOptions {
  return {
    ...clusterOptionsOf(given),
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    ...(given.chaos && { background: { antiEntropyMs: CHAOS_ANTI_ENTROPY_MS } }),
  };
}

function hasPassed({ replay, replayed, repair, check }: Outcome): boolean {
  const hasAllLines = check.missing === 0 && check.invented === 0 && replay.failures.length === 0;
  return hasAllLines && replayed.lines > 0 && isRepaired(repair.report) && replayed.isComplete;
}

async function checkCarts(replay: CartReplay): Promise<{ check: CartCheck; checkSeconds: number }> {
  const startMs = performance.now();
  let checkedCount = 0;
  using _progress = showProgress('check', replay.ledger.keyCount, () => checkedCount);
  const check = await replay.check(() => {
    checkedCount += 1;
  });
  return { check, checkSeconds: (performance.now() - startMs) / 1000 };
}

/**
 * Adds the lines of the file to the carts, and injects each fault after its fraction of the lines.
 */
async function addLines(
  file: string,
  survey: InvoiceSurvey,
  given: ReplayArguments,
  replay: CartReplay,
  cluster: Cluster,
  events: FaultEvent[],
  { output, signal }: Terminal,
): Promise<ReplayResult> {
  const { lineCount } = survey;
  const startMs = performance.now();
  const onEvent = (what: string) => {
    const second = round((performance.now() - startMs) / 1000, 1);
    events.push({ line: replay.doneCount, second, what });
    output.say(`${second.toFixed(1).padStart(6)} s  ${what}`);
  };
  const faults = new FaultInjector(cluster, onEvent);
  const drain = () => replay.drain();
  const chaos = given.chaos ? new Chaos({ cluster, lineCount, signal, drain, onEvent }) : null;
  const script = chaos === null ? faultScript(faults, given, lineCount) : [];
  const progress = showProgress('replay', lineCount, () => replay.doneCount);
  let takenCount = 0;
  let brokenCount = 0;
  let steps = Promise.resolve();
  // Starts the faults that are due. Their schedule counts the invoice lines that have been written
  // rather than read, because thousands of writes can be in flight.
  const runSteps = () => {
    while (script.length > 0 && replay.doneCount + brokenCount >= script[0]!.line) {
      steps = steps.then(script.shift()!.run);
    }
  };
  replay.onDone = runSteps;
  try {
    for await (const item of takeLines(file, survey)) {
      signal.throwIfAborted();
      await chaos?.beforeLine(takenCount + brokenCount);
      if ('problem' in item) {
        brokenCount += 1;
        onBrokenLine(item.line, item.problem, brokenCount, given.strict ?? false, output);
        continue;
      }
      takenCount += 1;
      await replay.add(item);
    }
    await replay.drain();
    await steps;
  } finally {
    progress.stop();
    await chaos?.end();
    await faults.end();
  }
  const seconds = (performance.now() - startMs) / 1000;
  return {
    lines: takenCount,
    brokenLines: brokenCount,
    seconds,
    chaos: chaos?.counts ?? null,
    isComplete: chaos?.isComplete ?? true,
  };
}

/** Yields as many invoice lines as the first pass over the file counted, including invalid ones. */
async function* takeLines(file: string, { lineCount, decimalMark }: InvoiceSurvey) {
  let count = 0;
  for await (const items of readInvoices(file, decimalMark)) {
    for (const item of items) {
      if (count === lineCount) return;
      count += 1;
      yield item;
    }
  }
}

/**
 * Returns the fault schedule of a run without `--chaos`, with the line count at which each step is
 * due.
 */
function faultScript(
  faults: FaultInjector,
  { partitionAt, killAt }: ReplayArguments,
  lineCount: number,
) {
  const script = [
    { fraction: partitionAt, run: () => faults.partition(PARTITION_MS_MAX) },
    { fraction: partitionAt + PARTITION_FRACTION, run: () => faults.heal() },
    { fraction: killAt, run: () => faults.kill(DOWN_MS_MAX) },
    { fraction: (killAt + 1) / 2, run: () => faults.restart() },
  ];
  return script
    .filter(({ fraction }) => fraction <= 1)
    .sort((a, b) => a.fraction - b.fraction)
    .map(({ fraction, run }) => ({ line: fraction * lineCount, run }));
}

function onBrokenLine(
  line: number,
  problem: string,
  brokenCount: number,
  isStrict: boolean,
  output: Output,
): void {
  if (isStrict)
    throw new InputError(
      `Cannot replay line ${line} of the input file: ${problem}. Fix the line, or omit --strict to skip invalid lines.`,
    );
  if (brokenCount <= BROKEN_LINES_NAMED) output.remark(`Skipped line ${line}: ${problem}`);
  else if (brokenCount === BROKEN_LINES_NAMED + 1) {
    output.remark('Further invalid lines are counted but not listed.');
  }
}

interface Outcome {
  readonly replay: CartReplay;
  readonly replayed: ReplayResult;
  /** The state of the replicas after the last fault was cleared and the repair finished. */
  readonly repair: Repair;
  readonly check: CartCheck;
  readonly checkSeconds: number;
  readonly events: readonly FaultEvent[];
}

function report(
  config: ClusterConfig,
  given: ReplayArguments,
  { replay, replayed, repair, check, checkSeconds, events }: Outcome,
  output: Output,
): void {
  const { failures } = replay;
  const counters = { ...replay.store.counts, retries: replay.retryCount };
  const { divergedCount, hintCount } = repair.report;
  const linesPerSecond = replayed.seconds > 0 ? replayed.lines / replayed.seconds : 0;
  const rows: [string, string][] = [
    ['lines written', formatCount(replayed.lines)],
    ['invalid lines skipped', formatCount(replayed.brokenLines)],
    ['carts', formatCount(replay.ledger.keyCount)],
    ['duration (s)', replayed.seconds.toFixed(1)],
    ['lines/s', formatCount(linesPerSecond)],
    ['reads and writes', formatCount(counters.reads + counters.writes)],
    ['siblings resolved', formatCount(counters.siblingsResolved)],
    ['writes with unknown outcome', formatCount(counters.indefinite)],
    ['requests retried', formatCount(counters.retries)],
    ['lines that failed to write', formatCount(failures.length)],
    ['lines missing from carts', formatCount(check.missing)],
    ['unexpected lines in carts', formatCount(check.invented)],
    ['keys with divergent replicas', formatCount(divergedCount)],
    ['undelivered hints', formatCount(hintCount)],
    ['time to repair replicas (s)', repair.seconds.toFixed(1)],
    ...chaosRows(replayed.chaos),
  ];
  output.say();
  for (const line of formatTable(rows)) output.say(line);
  for (const difference of [...failures.slice(0, BROKEN_LINES_NAMED), ...check.differences]) {
    output.remark(difference);
  }
  output.result({
    lines: replayed.lines,
    carts: replay.ledger.keyCount,
    missing: check.missing,
    invented: check.invented,
    diverged: divergedCount,
    hints: hintCount,
    ...counters,
    failed: failures.length,
    brokenLines: replayed.brokenLines,
    seconds: round(replayed.seconds, 3),
    linesPerSecond: round(linesPerSecond, 1),
    checkSeconds: round(checkSeconds, 3),
    wholeSeconds: round(repair.seconds, 3),
    copies: repair.report,
    chaos: replayed.chaos,
    faults: events,
    settings: {
      ...clusterSettings(config),
      clients: given.clients,
      antiEntropyMs: config.background.antiEntropyMs,
    },
  });
}

function chaosRows(counts: ChaosCounts | null): [string, string][] {
  if (counts === null) return [];
  return [
    ['nodes killed', formatCount(counts.kills)],
    ['network partitions', formatCount(counts.cuts)],
    ['nodes wiped', formatCount(counts.wipes)],
    ['files corrupted', formatCount(counts.damages)],
    ['stores quarantined', formatCount(counts.setAside)],
  ];
}
