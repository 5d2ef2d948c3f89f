/**
 * Validates the properties of a YCSB workload and converts them to settings.
 *
 * Invariant: every property is either used or listed here as irrelevant to Ringlet. Any other
 * property is an error, unless {@link separateForeign} has removed it. A workload with an
 * unsupported feature is therefore rejected instead of silently running as a different workload.
 */
import { checkOneOf, invalidOption, isInteger, isNumber, show } from '../../core/base/check.ts';
import { findJsonLoss } from '../../core/base/json-loss.ts';
import { nearestName, suggestion } from '../../core/base/suggestion.ts';
import { RingletError } from '../../core/errors.ts';
import type { Properties } from './properties.ts';

/** The operation types, with the names that reports use. */
export const operationKinds = ['READ', 'UPDATE', 'INSERT', 'SCAN', 'READ-MODIFY-WRITE'] as const;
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
  'requestdistribution',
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
  'insertorder',
  'zeropadding',
  'dataintegrity',
  'threadcount',
  'target',
  'maxexecutiontime',
] as const;
type UsedName = (typeof usedNames)[number];

/**
 * The YCSB properties that Ringlet accepts but ignores. A record is one value, so it is always read
 * and written as a whole. Measurement and reporting are controlled by command-line options.
 */
const unusedNames = `
  workload db dotransactions exporter exportfile label readallfields readallfieldsbyname
  writeallfields fieldlengthhistogram core_workload_insertion_retry_limit
  core_workload_insertion_retry_interval status status.interval measurementtype
  measurement.interval measurement.raw.output_file measurement.histogram.verbose
  measurement.trackjvm histogram.buckets hdrhistogram.percentiles hdrhistogram.max
  hdrhistogram.fileoutput hdrhistogram.output.path timeseries.granularity
  reportlatencyforeacherror latencytrackederrors
`
  .trim()
  .split(/\s+/);

const RECORD_COUNT_MAX = 2 ** 31;
const SCAN_LENGTH_MAX = 1_000_000;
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
  if (read.oneOf('dataintegrity', ['false', 'true'], 'false') === 'true') {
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
  const fieldLengthMax = read.whole('fieldlength', 100, 1, 2 ** 20);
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
    hotspotDataFraction: read.fraction('hotspotdatafraction', 0.2),
    hotspotOperationFraction: read.fraction('hotspotopnfraction', 0.8),
    /** The percentage of operations that access the newest `exponentialFraction` of the records. */
    exponentialPercentile: read.number('exponential.percentile', 95, 1e-6, 99.999999),
    exponentialFraction: read.number('exponential.frac', 0.8571428571, 1e-9, 1),
    /** The length of each scan is drawn from the range `scanLengthMin` to `scanLengthMax`. */
    scanLengthMin: read.whole('minscanlength', 1, 1, scanLengthMax),
    scanLengthMax,
    scanLengthDistribution: read.oneOf(
      'scanlengthdistribution',
      scanLengthDistributions,
      'uniform',
    ),
    fieldCount: read.whole('fieldcount', 10, 1, 10_000),
    fieldLengthMin: read.whole('minfieldlength', 1, 1, fieldLengthMax),
    fieldLengthMax,
    fieldLengthDistribution: read.oneOf(
      'fieldlengthdistribution',
      fieldLengthDistributions,
      'constant',
    ),
    fieldNamePrefix: read.text('fieldnameprefix', 'field'),
    /** True if keys contain a hash of the record index instead of the index itself. */
    isKeyHashed: read.oneOf('insertorder', ['hashed', 'ordered'], 'hashed') === 'hashed',
    /** The minimum number of digits after `user` in a key. */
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
 * releases.
 */
const CORE_WORKLOAD = 'CoreWorkload';

function checkClass(name: string): void {
  if (name.trim().split('.').at(-1) === CORE_WORKLOAD) return;
  throw new RingletError(
    'RINGLET_OPTION_INVALID',
    `Unsupported workload class ${show(name)}: only ${CORE_WORKLOAD} is supported`,
    {
      advice: `Remove the \`workload\` property or set it to site.ycsb.workloads.${CORE_WORKLOAD}.`,
    },
  );
}

const knownNames: readonly string[] = [...usedNames, ...unusedNames];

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
    const near = nearestName(name, knownNames);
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
    READ: read.fraction('readproportion', 0.95),
    UPDATE: read.fraction('updateproportion', 0.05),
    INSERT: read.fraction('insertproportion', 0),
    SCAN: read.fraction('scanproportion', 0),
    'READ-MODIFY-WRITE': read.fraction('readmodifywriteproportion', 0),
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

  private find(name: UsedName): string | null {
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

  fraction(name: UsedName, byDefault: number): number {
    return this.number(name, byDefault, 0, 1);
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
    return text === null ? byDefault : checkOneOf(titleOf(name), text, allowed);
  }
}
