/**
 * Parses the service level objective (SLO) of `--slo`, which is a list of limits on latency
 * percentiles. Every command loads this file, so it must not import the benchmark's implementation.
 */
import { InvalidArgumentError } from 'commander';
import { parseDurationMs } from '../../terminal/duration.ts';
import { InputError } from '../../terminal/exit.ts';

/** A limit on one latency percentile, such as `p99.9<300ms` or `read:p99<5ms`. */
export interface Objective {
  /** The type of operation that the limit applies to. Without it, the limit covers all operations. */
  readonly operation?: string;
  /** That operation's fraction of the workload, which {@link resolveObjectives} adds. */
  readonly operationShare?: number;
  /** The percentile, which is above 0 and below 100. */
  readonly percentile: number;
  readonly limitMs: number;
  /** True if a latency equal to the limit meets the objective. */
  readonly isInclusive: boolean;
}

const OBJECTIVE = /^(?:([^<]+?)\s*[:.\s]\s*)?p(\d+(?:\.\d+)?)\s*(<=?)([^<]+)$/i;
const MICROSECOND_MS = 0.001;
const LIMIT_MS_MAX = 3_600_000;
const PERCENTILE_MIN = 1;
const PERCENTILE_MAX = 99.9999;

/**
 * Parses objectives that are separated by commas.
 * @param earlier The objectives of earlier `--slo` options, to which the new ones are added.
 * @throws {InvalidArgumentError} if the text is invalid or a percentile has two limits
 */
export function parseSlo(text: string, earlier: readonly Objective[] = []): readonly Objective[] {
  const objectives = [...earlier, ...text.split(',').map((part) => parseObjective(part.trim()))];
  const conflict = conflictOf(objectives);
  if (conflict !== null) throw new InvalidArgumentError(conflict);
  return objectives;
}

function conflictOf(objectives: readonly Objective[]): string | null {
  const name = objectives.map(latencyNameOf).find((one, index, all) => all.indexOf(one) < index);
  return name === undefined ? null : `${name} has two limits. Remove one.`;
}

function parseObjective(text: string): Objective {
  const [, operation, digits, operator, time = ''] = OBJECTIVE.exec(text) ?? [];
  const limit = time.toLowerCase();
  if (digits === undefined || Number.isNaN(parseDurationMs(limit, 'ms'))) {
    throw new InvalidArgumentError(
      'Expected a percentile and its latency limit, such as "p99.9<300ms" or "read:p99<5ms, update:p99<20ms". Use quotes, because a shell treats < as a redirection.',
    );
  }
  const percentile = Number(digits);
  if (percentile < PERCENTILE_MIN || percentile > PERCENTILE_MAX) {
    throw new InvalidArgumentError(
      `Expected a percentile from p${PERCENTILE_MIN} to p${PERCENTILE_MAX}, such as p99 or p99.9.`,
    );
  }
  const limitMs = parseDurationMs(limit);
  if (Number.isNaN(limitMs)) {
    throw new InvalidArgumentError('The latency limit needs a unit. Add us, ms or s.');
  }
  if (limitMs < MICROSECOND_MS || limitMs > LIMIT_MS_MAX) {
    throw new InvalidArgumentError('Expected a latency limit from 1us to 3600s.');
  }
  return {
    ...(operation !== undefined && { operation }),
    percentile,
    limitMs,
    isInclusive: operator === '<=',
  };
}

/**
 * Finds the operations of the objectives in a workload. Case matters only if names differ by it.
 * @param shares The fraction of each operation in the workload.
 * @throws {InputError} if the workload does not run an operation, or a percentile has two limits
 */
export function resolveObjectives(
  objectives: readonly Objective[],
  shares: ReadonlyMap<string, number>,
  workloadName = 'the workload',
): Objective[] {
  const kinds = [...shares.keys()].filter((kind) => shares.get(kind)! > 0);
  const resolved = objectives.map((objective) => {
    const name = objective.operation;
    if (name === undefined) return objective;
    const [operation, ...others] = kinds.includes(name)
      ? [name]
      : kinds.filter((kind) => kind.toLowerCase() === name.toLowerCase());
    if (operation === undefined || others.length > 0) {
      throw new InputError(
        `--slo names the operation "${name}", which ${workloadName} does not run. Use ${new Intl.ListFormat('en', { type: 'disjunction' }).format(kinds)}.`,
      );
    }
    return { ...objective, operation, operationShare: shares.get(operation)! };
  });
  const conflict = conflictOf(resolved);
  if (conflict !== null) throw new InputError(`In --slo, ${conflict}`);
  return resolved;
}

/** A latency percentile of one type of operation, or of all operations. */
type Latency = Pick<Objective, 'operation' | 'percentile'>;

/** Returns a name such as `p99.9` or `READ:p99`, which is the key in a step's `latenciesMs`. */
export function latencyNameOf({ operation, percentile }: Latency): string {
  return `${operation === undefined ? '' : `${operation}:`}p${percentile}`;
}

/** Returns the latencies that a step reports: p50, p99 and those of the SLO. */
export function latenciesOf(objectives: readonly Objective[]): Latency[] {
  const overall = objectives.filter(({ operation }) => operation === undefined);
  const percentiles = new Set([50, 99, ...overall.map(({ percentile }) => percentile)]);
  return [
    ...[...percentiles].sort((a, b) => a - b).map((percentile) => ({ percentile })),
    ...objectives.filter(({ operation }) => operation !== undefined),
  ];
}

export function latencyNamesOf(objectives: readonly Objective[]): string[] {
  return latenciesOf(objectives).map(latencyNameOf);
}

/**
 * Formats objectives in a form that {@link parseSlo} accepts, such as `p99.9 < 300 ms`.
 * @param space The text between the words, which is empty for a command line.
 */
export function describeSlo(objectives: readonly Objective[], space = ' '): string {
  return objectives
    .map((one) => [latencyNameOf(one), one.isInclusive ? '<=' : '<', one.limitMs, 'ms'].join(space))
    .join(`,${space}`);
}
