/** Writes findings in SARIF 2.1.0, the format that code scanning services import. */
import { createHash } from 'node:crypto';
import { packageVersion } from '../../../../workers/system/version.ts';
import { entryOf, keyOfEntry } from '../findings/baseline.ts';
import { explanationOf } from '../findings/explanations.ts';
import { fixOf, titleOf } from '../findings/rules.ts';
import { splitPlace } from '../source-code.ts';
import type { Outcome, ReportedFinding } from './outcome.ts';
import { oneLine } from './text.ts';

const SCHEMA =
  'https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json';

/**
 * Accepted findings are left out, because GitHub shows suppressed results as open alerts.
 * @param pathOf Converts a path relative to the project into one for the repository.
 */
export function sarifOf(outcome: Outcome, pathOf: (file: string) => string): object {
  const findings = outcome.findings.filter(({ acceptedBy }) => acceptedBy === null);
  const byRule = Map.groupBy(findings, ({ rule }) => rule);
  const rules = [...byRule].map(([id, [first]]) => {
    const { what, page } = explanationOf(first!);
    return {
      id,
      shortDescription: { text: titleOf(first!) },
      fullDescription: { text: what },
      help: { text: fixOf(first!), markdown: fixOf(first!) },
      ...(page !== undefined && { helpUri: page }),
    };
  });
  const counts = new Map<string, number>();
  const results = findings.map((finding) => {
    const key = keyOfEntry(entryOf(finding));
    counts.set(key, (counts.get(key) ?? 0) + 1);
    const digest = createHash('sha256').update(key).digest('hex').slice(0, 32);
    const fingerprint = { 'ringletFinding/v1': `${digest}:${counts.get(key)}` };
    return { ...resultOf(finding, pathOf), partialFingerprints: fingerprint };
  });
  const tool = { driver: { name: 'Ringlet', version: packageVersion, rules } };
  const invocations = [{ executionSuccessful: outcome.verdict !== 'untested' }];
  return { $schema: SCHEMA, version: '2.1.0', runs: [{ tool, invocations, results }] };
}

function resultOf(finding: ReportedFinding, pathOf: (file: string) => string): object {
  const { rule, severity, place, chain, file, repeat } = finding;
  const locationOf = (one: string) => {
    const { file: name, line } = splitPlace(one);
    const uri = pathOf(name).toWellFormed().split('/').map(encodeURIComponent).join('/');
    return {
      physicalLocation: { artifactLocation: { uri }, region: { startLine: Math.max(line, 1) } },
    };
  };
  // GitHub rejects a result without a location, so the test file or the manifest stands in.
  const location = locationOf(place || `${file || 'package.json'}:1`);
  const frames = chain.map((one) => ({ location: locationOf(one.place) }));
  return {
    ruleId: rule,
    level: severity,
    // The rule's help comes from its first finding, whose operation may need another fix.
    message: {
      text: `${titleOf(finding)}. ${literal(`${fixOf(finding)} To reproduce: ${repeat}`)}`,
    },
    locations: [location],
    ...(frames.length > 0 && { stacks: [{ frames }] }),
  };
}

/** Escapes what a SARIF message treats as a link or as a placeholder. */
function literal(text: string): string {
  return oneLine(text)
    .replace(/[\\[\]]/g, '\\$&')
    .replace(/[{}]/g, '$&$&');
}
