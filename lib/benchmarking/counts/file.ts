/**
 * Reads and saves the baseline of `ringlet bench --counts`. It is a JSON file that is meant to be committed, so
 * it has a fixed order, omits zeros, and says nothing about the machine, the release or the time.
 *
 * Invariant: saving replaces only an empty file or another baseline of counts.
 */
import fs from 'node:fs';
import { quote } from '../../core/errors.ts';
import { asInput, InputError } from '../../terminal/exit.ts';
import { readText } from '../../terminal/input/text-input.ts';
import { checkOutputFile, writeOutputFile } from '../../terminal/output-file.ts';
import { checkFormat, invalidField, isCount, isFields, jsonOf } from '../verdicts/baseline/file.ts';
import { type CountSettings, type Counts, countNames, type Totals, totalsOf } from './counts.ts';

export const COUNTS_FORMAT = 2;

/** The value of the member `generator`, which identifies the file even if it has a merge conflict. */
const GENERATOR = 'ringlet bench --counts';

const BYTES_MAX = 1024 * 1024;
const ADVICE = 'To create it, run the same command with --accept, and commit the file.';
const settingNames = ['records', 'executions', 'seed', 'replicas'] as const;

/** @throws {InputError} if the file is missing, or is not an intact baseline of counts */
export async function readCounts(file: string): Promise<Counts> {
  if (!fs.existsSync(file)) {
    throw new InputError(`The baseline ${quote(file)} does not exist. ${ADVICE}`);
  }
  const text = await textOf(file);
  return asInput(`Cannot use the baseline ${quote(file)}`, () => parse(text), ADVICE);
}

/**
 * Checks that a baseline can be saved, and resolves to the intact one that it would replace, or to `null`.
 * @throws {InputError} if the path is not writable, or names another kind of file
 */
export async function readReplacedCounts(file: string): Promise<Counts | null> {
  checkOutputFile(file);
  const text = fs.statSync(file, { throwIfNoEntry: false })?.isFile() ? await textOf(file) : '';
  if (text.trim() !== '' && !/"generator":\s*"ringlet bench --counts"/.test(text)) {
    throw new InputError(
      `Cannot save the baseline to ${quote(file)}: the file exists and is not a baseline of --counts. Choose another name, or delete the file first.`,
    );
  }
  try {
    return parse(text);
  } catch {
    return null;
  }
}

export function saveCounts(file: string, { scope, settings, setup, operations }: Counts): void {
  const withoutZeros = (totals: Totals) =>
    Object.fromEntries(Object.entries(totals).filter(([, total]) => total > 0));
  const saved = {
    generator: GENERATOR,
    format: COUNTS_FORMAT,
    scope,
    settings,
    setup: withoutZeros(setup),
    operations: Object.fromEntries(
      [...operations].map(([name, totals]) => [name, withoutZeros(totals)]),
    ),
  };
  writeOutputFile(file, `${JSON.stringify(saved, null, 2)}\n`, { isPublic: true });
}

function textOf(file: string): Promise<string> {
  const format = { what: 'the baseline', advice: ADVICE, lineBytesMax: BYTES_MAX };
  return readText(file, format, BYTES_MAX);
}

function parse(text: string): Counts {
  const saved = jsonOf(text);
  if (saved === undefined) throw new Error('the file is not JSON, or has a merge conflict');
  if (!isFields(saved) || saved.generator !== GENERATOR)
    throw new Error(`the file is not a baseline of "${GENERATOR}"`);
  const { format, settings, setup, operations } = saved;
  checkFormat(format, COUNTS_FORMAT);
  const scope = format === 1 ? 'direct' : saved.scope;
  if (scope !== 'direct' && scope !== 'all') throw invalidField('scope');
  if (!isFields(settings) || !settingNames.every((name) => isCount(settings[name])))
    throw invalidField('settings');
  if (!isFields(operations)) throw invalidField('operations');
  return {
    scope,
    settings: settings as CountSettings,
    setup: parseTotals('setup', setup),
    operations: new Map(
      Object.entries(operations).map(([name, totals]) => [name, parseTotals('operations', totals)]),
    ),
  };
}

function parseTotals(field: string, totals: unknown): Totals {
  const isValid = ([name, total]: [string, unknown]) =>
    countNames.some((known) => known === name) && isCount(total);
  if (!isFields(totals) || !Object.entries(totals).every(isValid)) throw invalidField(field);
  return totalsOf(totals);
}
