/** Builds findings from observations and from the causes of test failures. */
import { type Cause, RUN_COUNT } from '../cause-search.ts';
import { checkNames, MIXED, nameOfFault, type Plan } from '../plans.ts';
import { failureOf, type Run } from '../run.ts';
import { SourceCode } from '../source-code.ts';
import { recordedNamesOf } from '../test-names.ts';
import type { Observation } from '../trial/observations.ts';
import type { RequestEvent } from '../trial/request-events.ts';
import { keyOf, type Suspect } from '../trial/suspects.ts';
import { AFTER_COUNT, BEFORE_COUNT } from '../trial/timelines.ts';
import { diagnoseFailure } from './diagnose-failures.ts';
import { diagnoseObservation } from './diagnose-requests.ts';
import type { Diagnosis, Finding } from './finding.ts';

/** The maximum number of lines in a finding's call chain. */
const CHAIN_LENGTH_MAX = 10;

/** Returns the suspect that an observation is about, or `null` if no fault was involved. */
export function suspectOf({ fault, request, origin }: Observation): Suspect | null {
  return fault === null ? null : { fault, request, place: origin.place };
}

export class FindingBuilder {
  private readonly source: SourceCode;

  constructor(root: string) {
    this.source = new SourceCode(root);
  }

  /**
   * Returns the finding for an observation, or `null` if the observed behavior is probably correct.
   * @param cause The test failures that the same fault at the same call site has caused.
   */
  ofObservation(observation: Observation, plan: Plan | null, cause?: Cause<Run>): Finding | null {
    const failures = this.failuresOf(cause);
    const diagnosis = diagnoseObservation(observation, this.source, cause ? failures.error : null);
    if (diagnosis === null) return null;
    const { mistake, fault, request, origin, events } = observation;
    const check = mistake.kind === 'invalid-table' ? checkNames.tables : checkNames.lostUpdates;
    return {
      ...this.located(diagnosis, origin.places),
      ...failures,
      ...{ plan, request, events, test: origin.test, file: origin.file },
      fault: fault === null ? check : nameOfFault(fault),
    };
  }

  /** Returns the finding for a fault that makes tests fail. */
  ofCause(cause: Cause<Run>, plan: Plan): Finding {
    const { suspect, run, tests } = cause;
    const isSuspect = (one: Suspect | null) => one !== null && keyOf(one) === keyOf(suspect);
    const own = run.asked.filter(
      (one) => one.met[suspect.fault] && isSuspect({ ...one, fault: suspect.fault }),
    );
    const names = recordedNamesOf(
      tests[0] ?? '',
      own.map(({ test }) => test),
    );
    const recorded = own.find(({ test }) => names.includes(test)) ?? own[0];
    const { test = '', file = '', places = [] } = recorded ?? {};
    const observed = run.observations.find(
      (one) => one.origin.test === test && isSuspect(suspectOf(one)),
    );
    const finding = observed && this.ofObservation(observed, plan, cause);
    if (finding) return finding;
    const { before, after } = timelineOf(run.events, suspect, test);
    const failures = this.failuresOf(cause);
    return {
      ...this.located(diagnoseFailure(suspect, after, failures.error), places),
      ...failures,
      ...{ plan, test, file, request: suspect.request, events: [...before, ...after] },
      fault: nameOfFault(suspect.fault),
    };
  }

  /** Returns the finding for faults that affect the whole cluster, and so have no call site. */
  ofClusterWide(plan: Plan, run: Run, tests: readonly string[]): Finding {
    const suspect = { fault: plan.kinds[0]!.fault, request: '', place: '' };
    const finding = this.ofCause(
      {
        ...{ suspect, run, tests: [...tests], isConfirmed: true },
        withFault: { runs: RUN_COUNT, failed: RUN_COUNT },
        without: { runs: RUN_COUNT, failed: 0 },
      },
      plan,
    );
    if (!plan.name.startsWith(MIXED)) return finding;
    return { ...finding, fault: plan.name, rule: 'mixed-faults', severity: 'error' };
  }

  private located(diagnosis: Diagnosis, places: readonly string[]) {
    const chain = places.slice(0, CHAIN_LENGTH_MAX).map((place) => ({
      place,
      functionName: this.source.at(place)?.functionName ?? '',
    }));
    return { ...diagnosis, chain, source: this.source.at(diagnosis.place) };
  }

  private failuresOf(cause: Cause<Run> | undefined) {
    if (cause === undefined) {
      const once = { runs: 1, failed: 0 };
      return { tests: [], error: '', text: '', withFault: once, without: once };
    }
    const { run, tests, withFault, without } = cause;
    return { tests, withFault, without, ...failureOf(run, tests[0]!) };
  }
}

/** Returns a test's requests before the first one with the fault, and from that one onward. */
function timelineOf(events: readonly RequestEvent[], suspect: Suspect, test: string) {
  const own = events.filter((event) => event.test === test);
  const start = own.findIndex(
    (one) => one.faults.includes(suspect.fault) && keyOf({ ...suspect, ...one }) === keyOf(suspect),
  );
  if (start === -1) return { before: [], after: [] };
  const before = own.slice(Math.max(0, start - BEFORE_COUNT), start);
  return { before, after: own.slice(start, start + AFTER_COUNT) };
}
