/**
 * Validates the fields of a plan, which users can override with `--set` or with options of
 * `simulate`. Fields that are also cluster options are validated by the cluster's own checks.
 */
import {
  checkBoolean,
  checkInteger,
  checkNumber,
  checkOneOf,
  invalidOption,
} from '../../../core/base/check.ts';
import { resolveConfig } from '../../../core/config/resolve-config.ts';
import { ZONE_LATENCY_MS_MAX } from '../../../core/config/zone-latency.ts';
import { clusterOptionsOf, faultKinds, type Plan } from './plan.ts';

type Check = (name: string, value: unknown) => unknown;

const whole =
  (min: number, max: number): Check =>
  (name, value) =>
    checkInteger(name, value, min, max);

const number =
  (min: number, max: number): Check =>
  (name, value) =>
    checkNumber(name, value, min, max);

const fraction = number(0, 1);

const oneOf =
  (...allowed: string[]): Check =>
  (name, value) =>
    checkOneOf(name, value, allowed);

const checks: { readonly [Name in keyof Plan]?: Check } = {
  seed: whole(0, Number.MAX_SAFE_INTEGER),
  nodes: whole(1, 64),
  disks: (name, value) => value === undefined || checkInteger(name, value, 0, 64),
  zones: (name, value) => value === undefined || checkInteger(name, value, 0, 64),
  unevenZones: (name, value) => value === undefined || checkBoolean(name, value),
  zoneLatencyMs: (name, value) =>
    value === undefined || checkNumber(name, value, 0, ZONE_LATENCY_MS_MAX),
  local: (name, value) => value === undefined || checkBoolean(name, value),
  resize: (name, value) => value === undefined || checkBoolean(name, value),
  clients: whole(1, 64),
  buckets: whole(1, 100),
  durability: oneOf('full', 'normal'),
  syncMs: number(0, 10_000),
  scheduler: oneOf('ordered', 'random', 'priority'),
  changePoints: whole(0, 1_000),
  rounds: whole(1, 100),
  durationMs: number(1, 3_600_000),
  operationsPerSecond: number(0.01, 1_000_000),
  sessions: whole(1, 1_000),
  keys: whole(1, 1_000),
  valueBytes: whole(4, 1_000_000),
  readShare: fraction,
  blindShare: fraction,
  staleShare: fraction,
  setShare: fraction,
  deleteShare: fraction,
  ownQuorumShare: fraction,
  burstMs: number(0, 3_600_000),
  sessionShare: fraction,
  mapSessions: (name, value) => value === undefined || checkInteger(name, value, 0, 1_000),
  directWriteShare: (name, value) => value === undefined || fraction(name, value),
  scanShare: (name, value) => value === undefined || fraction(name, value),
  itemCacheBytes: (name, value) => value === undefined || checkInteger(name, value, 0, 2 ** 31),
  timeoutMs: number(1, 3_600_000),
  lastWriterWins: checkBoolean,
  hedgeAfterMs: checkHedge,
  loss: fraction,
  duplication: fraction,
  reordering: fraction,
  latencyMs: number(0, 60_000),
  jitterMs: number(0, 60_000),
  bandwidth: whole(1, 2 ** 40),
  faults: checkFaults,
  faultsPerSecond: number(0, 10_000),
  diskFaultsPerSecond: (name, value) => value === undefined || checkNumber(name, value, 0, 10_000),
  isWithinModel: checkBoolean,
  buggify: checkBoolean,
  awaitsCollection: checkBoolean,
  checkReplay: checkBoolean,
};

export function checkPlan(plan: Plan): Plan {
  for (const [name, check] of Object.entries(checks)) check(name, plan[name as keyof Plan]);
  const { n, r, w, pr, pw, dw = w, strict } = plan;
  const options = { ...clusterOptionsOf(plan), replication: { n, r, w, pr, pw, dw, strict } };
  resolveConfig(options, { coreCount: 1, randomSeed: 0 });
  return plan;
}

function checkHedge(name: string, value: unknown): void {
  if (value !== -1) checkNumber(name, value, 0.1, 3_600_000);
}

function checkFaults(name: string, value: unknown): void {
  if (!Array.isArray(value)) throw invalidOption(name, value, 'an array of fault kinds');
  for (const kind of value) checkOneOf(name, kind, faultKinds);
}
