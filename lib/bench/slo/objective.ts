/**
 * Parses the service level objective (SLO) of `--slo`, which is a list of limits on latency
 * percentiles. Every command loads this file, so it must not import the benchmark's implementation.
 */
import { InvalidArgumentError } from 'commander';
import { parseDurationMs } from '../../terminal/duration.ts';

/** A limit on one latency percentile, such as `p99.9<300ms`. */
export interface Objective {
  /** The percentile, which is above 0 and below 100. */
  readonly percentile: number;
  readonly limitMs: number;
  /** True if a latency equal to the limit meets the objective. */
  readonly isInclusive: boolean;
}

const OBJECTIVE = /^p(\d+(?:\.\d+)?)\s*(<=?)(.+)$/;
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
  const objectives = [...earlier];
  for (const part of text.split(',')) {
    const objective = parseObjective(part.trim().toLowerCase());
    if (objectives.some(({ percentile }) => percentile === objective.percentile)) {
      throw new InvalidArgumentError(`p${objective.percentile} has two limits. Remove one.`);
    }
    objectives.push(objective);
  }
  return objectives;
}

function parseObjective(text: string): Objective {
  const [, digits, operator, limit = ''] = OBJECTIVE.exec(text) ?? [];
  if (digits === undefined || Number.isNaN(parseDurationMs(limit, 'ms'))) {
    throw new InvalidArgumentError(
      'Expected a percentile and its latency limit, such as "p99.9<300ms" or "p50<2ms, p99<20ms". Use quotes, because a shell treats < as a redirection.',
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
  return { percentile, limitMs, isInclusive: operator === '<=' };
}

/** Formats objectives in a form that {@link parseSlo} accepts, such as `p99.9 < 300 ms`. */
export function describeSlo(objectives: readonly Objective[]): string {
  return objectives
    .map(
      ({ percentile, limitMs, isInclusive }) =>
        `p${percentile} ${isInclusive ? '<=' : '<'} ${limitMs} ms`,
    )
    .join(', ');
}
