/**
 * Turns an observation into a diagnosis. The requests show what the application did not do. Its
 * source shows which line is responsible, and whether that line leaves the job to its caller.
 *
 * Invariant: if the fault has made a test fail with a wrong result, the finding is an error, whatever
 * the source looks like.
 */

import type { SourceCode, SourceLine } from '../source-code.ts';
import { derivedOverwrites, isTimestamp } from '../trial/concurrent-change.ts';
import type { Mistake, Observation } from '../trial/observations.ts';
import { operationOf } from '../trial/suspects.ts';
import { isReportedError } from './diagnose-failures.ts';
import type { Diagnosis } from './finding.ts';
import { traceRead } from './read-usage.ts';

/** Matches the names under which applications and libraries pass on a `LastEvaluatedKey`. */
const CURSOR = /last_?(?:evaluated|key)|ExclusiveStartKey|cursor|next_?(?:token|page|key)|paginat/i;
/** Matches code that takes the items out of a response. */
const USES_PAGE = /\b(?:Items|Count)\b/;
const USES_FIRST_ITEM = /items\W{0,8}(?:\[0\]|at\(0\))|\[\s*[\w$]+\s*\]\s*=[^\n]*\bItems\b/i;
/** Matches a check for an empty page, such as `!page.Count` or `Items.length > 0`. */
const CHECKS_EMPTY =
  /(?:!|\b(?:Boolean|bool|if) ?\()[\w$.?['"]*\b(?:Items|Count)\b[?!]?(?:\.length)?(?!\??\.| [<>=!])|\b(?:Items|Count)\b(?:[^\w\n,;]|length|0){0,24}?(?:(?:>|[!=]=) ?0|(?:>=|<) ?1)\b/g;
const DESTRUCTURING = /\{[^{}:]*\} =/g;
const BUILDS_BATCH = /\b(?:RequestItems|PutRequest|DeleteRequest)\b/;
/** Matches the names of counters that only have to increase, so that a gap is harmless. */
const SEQUENCE = /^_*(?:v|ver|rev)$|version|revision|seq|etag|(?:last|next|current)_?id/i;

/** A line of the application that led to a request, with the code of its function. */
interface Frame extends SourceLine {
  readonly place: string;
}

/**
 * Returns the diagnosis, or `null` if the observed behavior is probably correct.
 * @param error The error of a test that the fault has made fail, or `null` if none has failed.
 */
export function diagnoseObservation(
  observation: Observation,
  source: SourceCode,
  error: string | null,
): Diagnosis | null {
  const hasFailed = error !== null;
  const { mistake, origin } = observation;
  const { place } = origin;
  const frames = origin.chain.flatMap((one) => {
    const line = source.at(one);
    return line === null ? [] : [{ ...line, place: one }];
  });
  // Wrappers are left out, because they may mention every operation.
  const callers = frames.filter(
    (one) => origin.chain.indexOf(one.place) >= origin.chain.indexOf(place),
  );
  const diagnosis = { place, details: [] };
  switch (mistake.kind) {
    case 'ignored-page':
      return diagnosePage(observation, mistake.hasFilter, callers, hasFailed);
    case 'repeated-page': {
      // Without a loop over the pages, the caller has simply repeated the listing.
      const loop = callers.find(({ body }) => CURSOR.test(body));
      if (loop === undefined && callers.length > 0) {
        return diagnosePage(observation, false, callers, hasFailed);
      }
      return {
        ...diagnosis,
        rule: 'repeated-page',
        severity: 'error',
        place: loop?.place ?? place,
      };
    }
    case 'dropped-unprocessed':
      return diagnoseBatch(place, callers, error);
    case 'applied-twice': {
      const { attributes } = mistake;
      const isHarmless =
        !hasFailed && attributes.length > 0 && attributes.every((name) => SEQUENCE.test(name));
      return { ...diagnosis, rule: 'applied-twice', severity: isHarmless ? 'warning' : 'error' };
    }
    case 'lost-update':
      return diagnoseLostUpdate(observation, mistake, source);
    case 'invalid-table': {
      const details = mistake.problems.map((problem) => ['Problem', problem] as const);
      return { rule: 'invalid-table', severity: 'warning', place, details };
    }
  }
}

/** True if a function returns the whole response of the call at this line. */
function returnsResponse({ statement, body }: Frame): boolean {
  if (/(?:\breturn|^[^.]*=>) (?:await )?[\w$.# ]+[(<]/.test(statement)) {
    return !/\b(?:Items|Count|Responses)\b/.test(body);
  }
  const [, name] = /^(?:(?:const|let|var) )?(\w+)(?::[^=]+)? = /.exec(statement) ?? [];
  return name !== undefined && new RegExp(`(?:return |\\.\\.\\.)${name}\\b(?![.[?!])`).test(body);
}

/** True if the whole response leaves the application, so that only a test could continue it. */
function isLeftToCaller(frames: readonly Frame[]): boolean {
  return frames.length > 0 && frames.every(returnsResponse);
}

function diagnoseBatch(place: string, frames: readonly Frame[], error: string | null): Diagnosis {
  const unretried = { rule: 'unretried-batch', place, details: [] } as const;
  if (error === null && isLeftToCaller(frames)) return { ...unretried, severity: 'note' };
  if (frames.some(({ body }) => /unprocessed/i.test(body))) {
    return {
      ...unretried,
      severity: error === null || isReportedError(error) ? 'warning' : 'error',
    };
  }
  const builder = frames.find(({ body }) => BUILDS_BATCH.test(body));
  const isProven = error !== null || builder !== undefined || frames.length === 0;
  return {
    rule: 'dropped-unprocessed',
    severity: isProven ? 'error' : 'warning',
    place: builder !== undefined && returnsResponse(frames[0]!) ? builder.place : place,
    details: [],
  };
}

function diagnosePage(
  { request, origin }: Observation,
  hasFilter: boolean,
  frames: readonly Frame[],
  hasFailed: boolean,
): Diagnosis | null {
  const user = frames.find((frame) => USES_PAGE.test(frame.body) && !returnsResponse(frame));
  const ignored = { rule: 'ignored-page', place: (user ?? origin).place, details: [] } as const;
  if (hasFailed) return { ...ignored, severity: 'error' };
  if (frames.some(({ body }) => CURSOR.test(body))) return null;
  // The first page of a Query without a filter has the first matching item, which may be enough.
  const maySuffice = !hasFilter && operationOf(request) === 'Query';
  if (user !== undefined) {
    if (!hasFilter && needsOneItem(user)) return null;
    return { ...ignored, severity: maySuffice ? 'warning' : 'error' };
  }
  if (maySuffice) return null;
  if (isLeftToCaller(frames)) return { ...ignored, rule: 'returned-page', severity: 'note' };
  // The response goes to a library, or there is no source that would show its use.
  return { ...ignored, severity: 'warning' };
}

/** True if a function takes the first item of a page, or only checks whether there is one. */
function needsOneItem({ body }: Frame): boolean {
  const otherUses = body.replace(CHECKS_EMPTY, '').replace(DESTRUCTURING, '');
  return USES_FIRST_ITEM.test(body) || !USES_PAGE.test(otherUses);
}

function diagnoseLostUpdate(
  { origin }: Observation,
  {
    overwrite,
    attribute,
    keyNames,
    isOneCall,
    mayBeGuarded,
    readChain,
  }: Extract<Mistake, { kind: 'lost-update' }>,
  source: SourceCode,
): Diagnosis | null {
  // The write is blamed rather than its callers, because the condition belongs there.
  const { place } = origin;
  const functionOf = (line: string) => source.at(line)?.functionId ?? line;
  const reader = readChain.find((line) => origin.chain.map(functionOf).includes(functionOf(line)));
  const details = [['Read', reader ?? readChain[0] ?? 'unknown call site'] as const];
  const warning = { rule: 'lost-update', severity: 'warning', place, details } as const;
  // A test may pass the same values to two calls, or reset a value that it has just checked.
  if (!isOneCall) return overwrite === 'collection' || overwrite === 'step' ? warning : null;
  if (overwrite === 'created') return { ...warning, rule: 'racing-create' };
  const reads = readChain
    .slice(0, readChain.indexOf(reader ?? '') + 1)
    .map((line) => source.at(line));
  const write = source.at(
    origin.chain.find((line) => functionOf(line) === functionOf(reader ?? '')) ?? '',
  );
  const usage =
    write !== null && reads.every((read) => read !== null)
      ? traceRead(reads, write, (name) => keyNames.includes(name) || isTimestamp(name))
      : null;
  const isAccessed = attribute.split('.').some((name) => usage?.properties.has(name));
  // Setting a new attribute is a race only if the code has looked at that attribute.
  if (overwrite === 'added') return isAccessed ? warning : null;
  if (usage?.mayReachWrite === false) {
    return overwrite === 'initialized' && !isAccessed ? null : warning;
  }
  const isComputed =
    derivedOverwrites.includes(overwrite) ||
    (overwrite === 'initialized' && isAccessed) ||
    (overwrite === 'number' &&
      [place, reader ?? place].some((line) => hasArithmetic(source.at(line)?.body, attribute)));
  return isComputed && !mayBeGuarded ? { ...warning, severity: 'error' } : warning;
}

/** True if code adds to or subtracts from something that is named like the attribute. */
function hasArithmetic(body: string | undefined, attribute: string): boolean {
  const name = attribute.split('.').at(-1)!.replace(/\W/g, '');
  return new RegExp(`${name}[^\\n,;=]{0,20}?\\s[-+]=?\\s`, 'i').test(body ?? '');
}
