/**
 * Validates the properties of a YCSB workload and converts them to settings.
 *
 * Invariant: every property is either used or listed in `ignoredProperties`. Any other
 * property is an error, unless {@link separateForeign} has removed it. A workload with an
 * unsupported feature is therefore rejected instead of silently running as a different workload.
 */
import { checkOneOf, invalidOption, isInteger, isNumber, show } from '../../../core/base/check.ts';
import { findJsonLoss } from '../../../core/base/json-loss.ts';
import { nearestName, suggestion } from '../../../core/base/suggestion.ts';
import { RingletError } from '../../../core/errors.ts';
import { ignoredProperties } from './ignored-properties.ts';
import type { Properties } from './properties.ts';

/** The operation types, with the names that reports use. */
export const operationKinds = [
  'READ',
  'UPDATE',
  'INSERT',
  'SCAN',
  'READ-MODIFY-WRITE',
  'DELETE',
] as const;
export type OperationKind = (typeof operationKinds)[number];

const requestDistributions = [
  'uniform',
  'zipfian',
  'latest',
  'hotspot',
  'exponential',
  'sequential',
] as const;
const scanLengthDistributions = ['uniform', 'zipfian'] as const;
const fieldLengthDistributions = ['constant', 'uniform', 'zipfian'] as const;

/** The validated settings of a workload. Most fields are named after YCSB's properties. */
export type WorkloadSettings = ReturnType<typeof resolveWorkload>;

/** The properties that {@link resolveWorkload} reads. */
const usedNames = [
  'table',
  'recordcount',
  'operationcount',
  'insertstart',
  'insertcount',
  'readproportion',
  'updateproportion',
  'insertproportion',
  'scanproportion',
  'readmodifywriteproportion',
  'deleteproportion',
  'requestdistribution',
  'zipfianconstant',
  'hotspotdatafraction',
  'hotspotopnfraction',
  'exponential.percentile',
  'exponential.frac',
  'minscanlength',
  'maxscanlength',
  'scanlengthdistribution',
  'fieldcount',
  'fieldlength',
  'minfieldlength',
  'fieldlengthdistribution',
  'fieldnameprefix',
  'writeallfields',
  'keyprefix',
  'insertorder',
  'zeropadding',
  'dataintegrity',
  'dotransactions',
  'threadcount',
  'target',
  'maxexecutiontime',
] as const;
type UsedName = (typeof usedNames)[number];

/** The exponent of YCSB's Zipfian distributions. A larger exponent gives more skew. */
export const ZIPFIAN_CONSTANT = 0.99;

/** A field cannot be larger than the default limit of a value. */
export const FIELD_BYTES_MAX = 8 * 2 ** 20;
const RECORD_BYTES_MAX = 2 ** 30;
const RECORD_COUNT_MAX = 2 ** 31;
const SCAN_LENGTH_MAX = 1_000_000;
/** With this exponent, one record already gets 96% of the requests. */
const ZIPFIAN_CONSTANT_MAX = 5;
const COUNT_MAX = Number.MAX_SAFE_INTEGER;

/**
 * Validates the properties of a workload and fills in YCSB's defaults.
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN for a property that YCSB's core workload does not
 * have, or RINGLET_OPTION_INVALID for an invalid or unsupported value
 */
export function resolveWorkload(properties: Properties) {
  rejectUnknownNames(properties);
  const read = new PropertyReader(properties);
  checkClass(properties.get('workload') ?? CORE_WORKLOAD);
  if (read.boolean('dataintegrity', false)) {
    throw invalid(
      'dataintegrity',
      'verifying field contents is not supported',
      'Remove the property or set it to false.',
    );
  }
  const recordCount = read.whole('recordcount', 1000, 1, RECORD_COUNT_MAX);
  const insertStart = read.whole('insertstart', 0, 0, RECORD_COUNT_MAX);
  const insertCountDefault = Math.max(1, recordCount - insertStart);
  const insertCount = read.whole('insertcount', insertCountDefault, 1, RECORD_COUNT_MAX);
  if (insertStart + insertCount > recordCount) {
    const problem = `${recordCount} is less than insertstart + insertcount (${insertStart + insertCount})`;
    throw invalid(
      'recordcount',
      problem,
      'Raise recordcount, or lower insertstart or insertcount.',
    );
  }
  const scanLengthMax = read.whole('maxscanlength', 1000, 1, SCAN_LENGTH_MAX);
  const fieldLengthMax = read.whole('fieldlength', 100, 0, FIELD_BYTES_MAX);
  const fieldCount = read.whole('fieldcount', 10, 1, 10_000);
  if (fieldCount * fieldLengthMax > RECORD_BYTES_MAX) {
    throw invalid('fieldlength', 'a record could exceed 1 GiB', 'Lower fieldlength or fieldcount.');
  }
  return Object.freeze({
    /** The name of the bucket or map that holds the records. */
    table: read.text('table', 'usertable'),
    /** The number of records after the load phase. */
    recordCount,
    operationCount: read.whole('operationcount', 1000, 0, COUNT_MAX),
    /**
     * The index of the first record that this run loads and uses. `insertCount` is the number of
     * these records.
     */
    insertStart,
    insertCount,
    /** The fraction of each operation type in the run phase. The fractions add up to 1. */
    proportions: resolveProportions(read),
    requestDistribution: read.oneOf('requestdistribution', requestDistributions, 'uniform'),
    /** The exponent of the `zipfian` and `latest` request distributions. */
    zipfianConstant: read.number('zipfianconstant', ZIPFIAN_CONSTANT, 0, ZIPFIAN_CONSTANT_MAX),
    hotspotDataFraction: read.number('hotspotdatafraction', 0.2, 0, 1),
    hotspotOperationFraction: read.number('hotspotopnfraction', 0.8, 0, 1),
    /** The percentage of operations that access the newest `exponentialFraction` of the records. */
    exponentialPercentile: read.number('exponential.percentile', 95, 1e-6, 99.999999),
    exponentialFraction: read.number('exponential.frac', 0.8571428571, 1e-9, 100),
    /** The length of each scan is drawn from the range `scanLengthMin` to `scanLengthMax`. */
    scanLengthMin: read.whole('minscanlength', 1, 1, scanLengthMax),
    scanLengthMax,
    scanLengthDistribution: read.oneOf(
      'scanlengthdistribution',
      scanLengthDistributions,
      'uniform',
    ),
    fieldCount,
    fieldLengthMin: read.whole('minfieldlength', Math.min(1, fieldLengthMax), 0, fieldLengthMax),
    fieldLengthMax,
    fieldLengthDistribution: read.oneOf(
      'fieldlengthdistribution',
      fieldLengthDistributions,
      'constant',
    ),
    fieldNamePrefix: read.find('fieldnameprefix') ?? 'field',
    /**
     * True if an update changes one field. Unlike in YCSB, this is not the default, because a
     * key-value store has to read the record first.
     */
    writesOneField: !read.boolean('writeallfields', true),
    isLoadOnly: !read.boolean('dotransactions', true),
    keyPrefix: read.find('keyprefix') ?? 'user',
    /** True if keys contain a hash of the record index instead of the index itself. */
    isKeyHashed: read.oneOf('insertorder', ['hashed', 'ordered'], 'hashed') === 'hashed',
    /** The minimum number of digits after the prefix of a key. */
    keyDigitsMin: read.whole('zeropadding', 1, 0, 100),
    /**
     * The number of concurrent clients. Like the next two fields, it is `null` if the workload does
     * not set it.
     */
    clients: read.optionalWhole('threadcount', 1, 65_536),
    // The target rate in ops/s. In YCSB's files, 0 means no limit.
    targetPerSecond: read.optionalWhole('target', 0, 1e9) || null,
    secondsMax: read.optionalWhole('maxexecutiontime', 0, 1e9) || null,
  });
}

/**
 * The only supported workload class. Its Java package is ignored, because it differs between YCSB
 * releases. In go-ycsb, its name is `core`.
 */
const CORE_WORKLOAD = 'CoreWorkload';

function checkClass(name: string): void {
  if (name.trim() === 'core' || name.trim().split('.').at(-1) === CORE_WORKLOAD) return;
  throw new RingletError(
    'RINGLET_OPTION_INVALID',
    `Unsupported workload class ${show(name)}: only ${CORE_WORKLOAD} is supported`,
    {
      advice: `Remove the \`workload\` property or set it to site.ycsb.workloads.${CORE_WORKLOAD}.`,
    },
  );
}

const knownNames: readonly string[] = ['workload', ...usedNames, ...ignoredProperties.keys()];

/**
 * The names whose misspelling is an error. The others are too similar to the settings of database
 * bindings, such as `batchsize` and `key.prefix`.
 */
const spellCheckedNames = ['workload', ...usedNames.filter((name) => name !== 'keyprefix')];

/**
 * An unknown name counts as a misspelling only if its length is within this many characters of the
 * nearest known name.
 */
const MISSPELLING_LENGTH_MAX = 2;

/**
 * Separates the workload's properties from unrelated ones in the same file, such as the settings of
 * a database binding. A misspelled name counts as a workload property, so that it causes an error.
 * @returns the workload's properties, and the names of the unrelated ones
 */
export function separateForeign(properties: Properties): {
  readonly own: Properties;
  readonly foreign: readonly string[];
} {
  const isForeign = (name: string): boolean => {
    if (knownNames.includes(name)) return false;
    const near = nearestName(name, spellCheckedNames);
    return near === null || Math.abs(near.length - name.length) > MISSPELLING_LENGTH_MAX;
  };
  const foreign = [...properties.keys()].filter(isForeign);
  return { own: new Map([...properties].filter(([name]) => !foreign.includes(name))), foreign };
}

/** Returns the properties that affect the workload's behavior. */
export function usedProperties(properties: Properties): (readonly [name: string, value: string])[] {
  const names: readonly string[] = usedNames;
  return [...properties].filter(([name]) => names.includes(name));
}

/** Returns a remark on each property that would have an effect in YCSB, but has none here. */
export function remarksOf(properties: Properties): string[] {
  const isLoadOnly = !new PropertyReader(properties).boolean('dotransactions', true);
  return [...properties].flatMap(([name, value]) => {
    const start = `The workload property ${name} has no effect`;
    if (isLoadOnly && ['target', 'maxexecutiontime'].includes(name) && Number(value) > 0) {
      return `${start} on the load phase.`;
    }
    const isScrambled = properties.get('requestdistribution')?.trim() === 'zipfian';
    if (name === 'zipfianconstant' && isScrambled && Number(value) < 0.9)
      return `As in YCSB, ${name} applies to ten billion items that are hashed onto the records, so a value below 0.9 gives almost uniform keys. For a stronger skew, raise it or use requestdistribution=hotspot.`;
    const ignored = ignoredProperties.get(name);
    if (ignored === undefined || ignored.silentValues.includes(value.trim().toLowerCase()))
      return [];
    return `${start}. ${ignored.reason}`;
  });
}

function rejectUnknownNames(properties: Properties): void {
  for (const name of properties.keys()) {
    if (knownNames.includes(name)) continue;
    throw new RingletError('RINGLET_OPTION_UNKNOWN', `Unknown workload property \`${name}\``, {
      advice: suggestion(name, knownNames) || 'Use only properties of the YCSB core workload.',
    });
  }
}

function resolveProportions(read: PropertyReader): Record<OperationKind, number> {
  const weights = {
    READ: read.number('readproportion', 0.95, 0, COUNT_MAX),
    UPDATE: read.number('updateproportion', 0.05, 0, COUNT_MAX),
    INSERT: read.number('insertproportion', 0, 0, COUNT_MAX),
    SCAN: read.number('scanproportion', 0, 0, COUNT_MAX),
    'READ-MODIFY-WRITE': read.number('readmodifywriteproportion', 0, 0, COUNT_MAX),
    DELETE: read.number('deleteproportion', 0, 0, COUNT_MAX),
  };
  const sum = operationKinds.reduce((total, kind) => total + weights[kind], 0);
  if (sum === 0)
    throw invalid(
      'readproportion',
      'the proportions of all operations are 0',
      'Set at least one of them, such as readproportion, above 0.',
    );
  for (const kind of operationKinds) weights[kind] /= sum;
  return weights;
}

function invalid(name: UsedName, problem: string, advice: string): RingletError {
  return new RingletError('RINGLET_OPTION_INVALID', `Invalid ${titleOf(name)}: ${problem}`, {
    advice,
  });
}

function titleOf(name: UsedName): string {
  return `workload property ${name}`;
}

/**
 * Parses a decimal number. Other text that JavaScript would accept, such as `0x10` or an empty
 * string, gives NaN.
 */
function numberOf(text: string): number {
  return /^[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?$/.test(text) ? Number(text) : Number.NaN;
}

/**
 * Parses property values by type. Its methods throw RINGLET_OPTION_INVALID for an invalid value.
 */
class PropertyReader {
  private readonly properties: Properties;

  constructor(properties: Properties) {
    this.properties = properties;
  }

  find(name: UsedName): string | null {
    return this.properties.get(name)?.trim() ?? null;
  }

  text(name: UsedName, byDefault: string): string {
    const text = this.find(name) ?? byDefault;
    if (text === '')
      throw invalid(
        name,
        'the value is empty',
        'Set a value, or remove the property to use the default.',
      );
    return text;
  }

  number(name: UsedName, byDefault: number, min: number, max: number): number {
    const text = this.find(name);
    if (text === null) return byDefault;
    const value = numberOf(text);
    if (isNumber(value, min, max)) return value;
    throw invalidOption(titleOf(name), text, `a number from ${min} to ${max}`);
  }

  /** Rejects `1`, `yes` and `on`, because they are true in go-ycsb but false in YCSB. */
  boolean(name: UsedName, byDefault: boolean): boolean {
    const text = this.find(name) ?? String(byDefault);
    if (/^(true|false|0|no|off)$/i.test(text)) return text.toLowerCase() === 'true';
    throw invalidOption(titleOf(name), text, 'true or false');
  }

  whole(name: UsedName, byDefault: number, min: number, max: number): number {
    return this.optionalWhole(name, min, max) ?? byDefault;
  }

  optionalWhole(name: UsedName, min: number, max: number): number | null {
    const text = this.find(name);
    if (text === null) return null;
    const value = findJsonLoss(text) === null ? numberOf(text) : Number.NaN;
    if (isInteger(value, min, max)) return value;
    throw invalidOption(titleOf(name), text, `an integer from ${min} to ${max}`);
  }

  oneOf<T extends string>(name: UsedName, allowed: readonly T[], byDefault: T): T {
    const text = this.find(name);
    if (text === null) return byDefault;
    // go-ycsb ignores the case of this one property.
    const value = name === 'fieldlengthdistribution' ? text.toLowerCase() : text;
    return checkOneOf(titleOf(name), value, allowed);
  }
}
