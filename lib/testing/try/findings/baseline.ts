/**
 * The baseline file, which lists the findings that a project has accepted. An entry names a fault, an
 * operation and a function, so it survives edits that move the line. Each entry accepts one finding.
 */
import { findExceededLimit } from '../../../core/base/json-limits.ts';
import { quote } from '../../../core/errors.ts';
import { InputError } from '../../../terminal/exit.ts';
import { checkNames, onlyNames } from '../plans.ts';
import { splitPlace } from '../source-code.ts';
import { operationOf } from '../trial/suspects.ts';
import { type Finding, isAtLeast, type Severity } from './finding.ts';

const VERSION = 1;

export interface BaselineEntry {
  readonly fault: string;
  /** The operation. It is followed by the table if the finding has no call site. */
  readonly operation: string;
  readonly file: string;
  readonly function: string;
  /** The source line. It only chooses between several findings in the same function. */
  readonly code?: string;
  /** The highest severity that the entry accepts. Without it, the entry accepts any. */
  readonly severity?: Severity;
  /** The maintainers' own comment, which an update keeps. */
  readonly reason?: string;
}

export interface BaselineMatch {
  /** The entry of each accepted finding. */
  readonly accepted: ReadonlyMap<Finding, BaselineEntry>;
  /** The entries that match no finding. */
  readonly unused: readonly BaselineEntry[];
}

const keyFields = ['fault', 'operation', 'file', 'function'] as const;

export function entryOf({ fault, request, place, source, severity }: Finding): BaselineEntry {
  return {
    // The name of a run with mixed faults ends in its seed.
    fault: fault.replace(/-\d+$/, ''),
    operation: place === '' ? request : operationOf(request),
    file: splitPlace(place).file,
    function: source?.functionName ?? '',
    code: source?.text ?? '',
    severity,
  };
}

/** Returns the text that identifies an entry, whichever line its finding is on. */
export function keyOfEntry(entry: BaselineEntry): string {
  return JSON.stringify(keyFields.map((name) => entry[name]));
}

/**
 * Parses a baseline file.
 * @throws {InputError} if it is damaged, or a later release has written it
 */
export function parseBaseline(text: string, file: string): BaselineEntry[] {
  const fail = (
    problem: string,
    advice = 'Repair it, or delete it and run with --update-baseline.',
  ) => new InputError(`The baseline ${quote(file)} ${problem}. ${advice}`);
  if (/^<{7} /m.test(text)) throw fail('has an unresolved merge conflict', 'Resolve it first.');
  if (findExceededLimit(text) !== null) throw fail('is too large or too deeply nested to parse');
  let parsed: { readonly version?: unknown; readonly accepted?: unknown } | null;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw fail(`is not valid JSON: ${(error as Error).message}`);
  }
  const { version, accepted } = parsed ?? {};
  if (typeof version === 'number' && version > VERSION) {
    throw fail(
      `has version ${version}, but this release reads version ${VERSION}`,
      'Upgrade Ringlet.',
    );
  }
  if (version !== VERSION || !Array.isArray(accepted)) {
    throw fail(`must be an object with "version": ${VERSION} and an "accepted" array`);
  }
  for (const [index, entry] of accepted.entries()) {
    const missing = keyFields.find((name) => typeof entry?.[name] !== 'string');
    if (missing !== undefined) throw fail(`has no "${missing}" string in entry ${index + 1}`);
    if (!onlyNames.includes(entry.fault)) {
      throw fail(`has the unknown fault ${quote(entry.fault)} in entry ${index + 1}`);
    }
  }
  return accepted.map((entry) => ({ ...entry, file: entry.file.replaceAll('\\', '/') }));
}

export function formatBaseline(entries: readonly BaselineEntry[]): string {
  const order = (entry: BaselineEntry) => `${entry.file} ${entry.function} ${keyOfEntry(entry)}`;
  const accepted = entries.toSorted((a, b) =>
    order(a) < order(b) ? -1 : Number(order(a) > order(b)),
  );
  return `${JSON.stringify({ version: VERSION, accepted }, null, 2)}\n`;
}

export function matchBaseline(
  entries: readonly BaselineEntry[],
  findings: readonly Finding[],
): BaselineMatch {
  const accepted = new Map<Finding, BaselineEntry>();
  const keyOfFile = (entry: BaselineEntry) => keyOfEntry({ ...entry, function: '' });
  const unused = Map.groupBy(entries, keyOfFile);
  const accept = (finding: Finding, own: BaselineEntry, needsSameCode: boolean) => {
    if (accepted.has(finding)) return;
    const candidates = unused.get(keyOfFile(own)) ?? [];
    const index = candidates.findIndex(
      (entry) =>
        // The function is unknown if the source cannot be read.
        (entry.function === own.function || finding.source === null) &&
        isAtLeast(entry.severity ?? 'error', finding.severity) &&
        (!needsSameCode || entry.code === own.code),
    );
    if (index !== -1) accepted.set(finding, candidates.splice(index, 1)[0]!);
  };
  for (const needsSameCode of [true, false]) {
    for (const finding of findings) accept(finding, entryOf(finding), needsSameCode);
  }
  // The baselines of earlier releases name a caller of the write for a lost update.
  for (const finding of findings.filter(({ fault }) => fault === checkNames.lostUpdates)) {
    for (const { place, functionName } of finding.chain) {
      accept(finding, { ...entryOf({ ...finding, place }), function: functionName }, false);
    }
  }
  return { accepted, unused: [...unused.values()].flat() };
}
