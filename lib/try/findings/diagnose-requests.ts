/**
 * Turns an observation into a diagnosis. The requests show what the application did not do. Its
 * source shows which line is responsible, and whether that line leaves the job to its caller.
 */
import type { Mistake, Observation, Overwrite } from '../trial/observations.ts';
import { operationOf } from '../trial/suspects.ts';
import type { Diagnosis, Severity } from './finding.ts';
import type { SourceCode } from './source-code.ts';

/** Matches the names under which applications and libraries pass on a `LastEvaluatedKey`. */
const CURSOR = /last_?(?:evaluated|key)|ExclusiveStartKey|cursor|next_?(?:token|page|key)|paginat/i;
/** Matches code that takes the items out of a response. */
const USES_PAGE = /\b(?:Items|Count)\b/;
const USES_FIRST_ITEM = /items\W{0,8}(?:\[0\]|at\(0\))|\[\s*[\w$]+\s*\]\s*=[^\n]*\bItems\b/i;
const BUILDS_BATCH = /\b(?:RequestItems|PutRequest|DeleteRequest)\b/;
/** Matches the names of counters that only have to increase, so that a gap is harmless. */
const SEQUENCE = /^_*(?:v|ver|rev)$|version|revision|seq|etag|(?:last|next|current)_?id/i;

/** A line of the application that led to a request, with the code of its function. */
interface Frame {
  readonly place: string;
  readonly body: string;
}

/**
 * Returns the diagnosis, or `null` if the observed behavior is probably correct.
 * @param hasFailed True if the fault that exposed the mistake also made a test fail.
 */
export function diagnoseObservation(
  observation: Observation,
  source: SourceCode,
  hasFailed: boolean,
): Diagnosis | null {
  const { mistake, origin } = observation;
  const { place } = origin;
  const frames = origin.chain.flatMap((one) => {
    const line = source.at(one);
    return line === null ? [] : [{ place: one, body: line.body }];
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
    case 'dropped-unprocessed': {
      if (callers.some(({ body }) => /unprocessed/i.test(body))) {
        return { ...diagnosis, rule: 'unretried-batch', severity: 'warning' };
      }
      const builder = callers.find(({ body }) => BUILDS_BATCH.test(body));
      const severity = builder !== undefined || callers.length === 0 ? 'error' : 'warning';
      const isOwn = builder !== undefined && callers[0] !== undefined && !returnsCall(callers[0]);
      const blamed = isOwn ? place : (builder?.place ?? place);
      return { ...diagnosis, rule: 'dropped-unprocessed', severity, place: blamed };
    }
    case 'applied-twice': {
      const { attributes } = mistake;
      const isHarmless = attributes.length > 0 && attributes.every((name) => SEQUENCE.test(name));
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

/** True if a function only forwards its arguments, and returns the response as it is. */
function returnsCall({ body }: Frame): boolean {
  return !BUILDS_BATCH.test(body) && /\breturn\b|=>\s*[\w$.]+\(/.test(body);
}

function diagnosePage(
  { request, origin }: Observation,
  hasFilter: boolean,
  frames: readonly Frame[],
  hasFailed: boolean,
): Diagnosis | null {
  const at = (severity: Severity, place = origin.place): Diagnosis => ({
    ...{ rule: severity === 'note' ? 'returned-page' : 'ignored-page', severity, place },
    details: [],
  });
  if (frames.some(({ body }) => CURSOR.test(body))) return hasFailed ? at('note') : null;
  const user = frames.find(({ body }) => USES_PAGE.test(body) && !returnsResponse(body));
  if (user !== undefined) {
    // The first page always has the first item, unless a filter has removed it.
    const isLookup = !hasFilter && !hasFailed && USES_FIRST_ITEM.test(user.body);
    return isLookup ? null : at('error', user.place);
  }
  // The response goes to a library or to the caller, or there is no source that would show its use.
  if (hasFailed) return at(frames.length === 0 ? 'error' : 'warning');
  return hasFilter || operationOf(request) === 'Scan' ? at('warning') : null;
}

/** True if a function that uses a response's items also returns the response itself. */
function returnsResponse(body: string): boolean {
  const [, name] = /(\w+)(?:[?!]?\.Items\b|\[["']Items["']\]|\.get\(["']Items)/.exec(body) ?? [];
  return name !== undefined && new RegExp(`(?:return |\\.\\.\\.)${name}\\b(?![.[?!])`).test(body);
}

/** These ways to overwrite a value show that the new value was computed from the read. */
const derived: readonly Overwrite[] = ['collection', 'step', 'cleared', 'unchanged'];

function diagnoseLostUpdate(
  { origin }: Observation,
  { overwrite, attribute, isOneCall, readChain }: Extract<Mistake, { kind: 'lost-update' }>,
  source: SourceCode,
): Diagnosis | null {
  const details = readChain.slice(0, 1).map((place) => ['Read', place] as const);
  if (!isOneCall) {
    // A test may pass the same values to two calls, or reset a value that it has just checked.
    if (overwrite !== 'collection' && overwrite !== 'step') return null;
    return { rule: 'lost-update', severity: 'warning', place: origin.place, details };
  }
  // The function that makes both the read and the write is responsible.
  const readers = new Set(readChain.map((place) => source.at(place)?.functionId ?? place));
  const shared = origin.chain.find((place) => readers.has(source.at(place)?.functionId ?? ''));
  // If both requests come from the same line of that function, a function further in decides.
  const place = shared === undefined || readChain.includes(shared) ? origin.place : shared;
  if (overwrite === 'created')
    return { rule: 'racing-create', severity: 'warning', place, details };
  const isComputed = overwrite === 'number' && hasArithmetic(source.at(place)?.body, attribute);
  const severity = derived.includes(overwrite) || isComputed ? 'error' : 'warning';
  return { rule: 'lost-update', severity, place, details };
}

/** True if code adds to or subtracts from something that is named like the attribute. */
function hasArithmetic(body: string | undefined, attribute: string): boolean {
  const name = attribute.split('.').at(-1)!.replace(/\W/g, '');
  return new RegExp(`${name}[^\\n,;=]{0,20}?\\s[-+]=?\\s`, 'i').test(body ?? '');
}
