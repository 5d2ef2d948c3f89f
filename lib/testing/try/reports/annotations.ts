/** Formats findings as workflow commands, which GitHub Actions shows next to the changed code. */
import { fixOf, titleOf } from '../findings/rules.ts';
import { splitPlace } from '../source-code.ts';
import type { ReportedFinding } from './outcome.ts';
import { oneLine } from './text.ts';

/** @param pathOf Converts a path relative to the project into one for the repository. */
export function annotationOf(finding: ReportedFinding, pathOf: (file: string) => string): string {
  const { file, line } = splitPlace(finding.place);
  const properties = { ...(file !== '' && { file: pathOf(file), line }), title: titleOf(finding) };
  const list = Object.entries(properties).map(([name, value]) => `${name}=${property(`${value}`)}`);
  const message = [titleOf(finding), fixOf(finding), `To reproduce: ${finding.repeat}`];
  const command = finding.severity === 'note' ? 'notice' : finding.severity;
  return `::${command} ${list.join(',')}::${message.map(data).join('%0A')}`;
}

function data(text: string): string {
  return oneLine(text).replaceAll('%', '%25');
}

function property(text: string): string {
  return data(text).replaceAll(':', '%3A').replaceAll(',', '%2C');
}
