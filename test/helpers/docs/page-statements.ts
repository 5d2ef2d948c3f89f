/**
 * Runs selected statements of a page's `ts` blocks, so that a test can call the manual's own code in other
 * ways than the page does, such as concurrently.
 */
import assert from 'node:assert/strict';
import ts from 'typescript';
import * as jobs from '../../../lib/adapters/jobs.ts';
import * as keyv from '../../../lib/adapters/keyv.ts';
import * as level from '../../../lib/adapters/level.ts';
import * as session from '../../../lib/adapters/session.ts';
import * as structured from '../../../lib/adapters/structured.ts';
import * as ringlet from '../../../lib/index.ts';
import { readText } from '../project/project-files.ts';
import { codeBlocks } from './markdown.ts';

const library = { ...jobs, ...keyv, ...level, ...session, ...structured, ...ringlet };

const AsyncFunction = (async () => {}).constructor as new (
  ...source: string[]
) => (...values: unknown[]) => Promise<object>;

interface Statement {
  readonly text: string;
  /** The names of the variables or the function that it declares. */
  readonly names: readonly string[];
}

/** The variables of statements that have run. `printed` has the arguments of their `console.log` calls. */
export type Scope<Variables> = Variables & { readonly printed: readonly unknown[][] };

/**
 * Runs statements of a section, or of the first code block of its page.
 *
 * @param variables The variables that the statements can use, in addition to Ringlet's exports.
 * @param starts The start of each statement. A number selects the code block of the later ones by its index.
 */
export type RunStatements = <Variables = object>(
  variables: object,
  ...starts: (string | number)[]
) => Promise<Scope<Variables>>;

/** @param heading The heading of a section of the page. Without one, `file` is a TypeScript program. */
export function statementsOf(file: string, heading?: string): RunStatements {
  const page = readText(file);
  const blocks =
    heading === undefined ? [page] : [...blocksOf(sectionOf(page, heading)), blocksOf(page)[0]!];
  const parsed = blocks.map(parse);
  return async <Variables>(variables: object, ...starts: (string | number)[]) => {
    let candidates = parsed.flat();
    const statements = starts.flatMap((start) => {
      if (typeof start === 'number') {
        candidates = parsed[start]!;
        return [];
      }
      const found = candidates.find(({ text }) => text.startsWith(start));
      assert.ok(found, `No statement of "${heading}" in ${file} starts with: ${start}`);
      return found;
    });
    const printed: unknown[][] = [];
    const log = (...values: unknown[]) => printed.push(values);
    const scope = { ...library, ...variables, console: { log } };
    const names = statements.flatMap((statement) => statement.names);
    const source = statements.map(({ text }) => text).join('\n');
    const body = ts.transpile(source, {
      target: ts.ScriptTarget.ESNext,
      moduleDetection: ts.ModuleDetectionKind.Legacy,
    });
    const run = new AsyncFunction(...Object.keys(scope), `{\n${body}\nreturn { ${names} };\n}`);
    return { ...variables, ...(await run(...Object.values(scope))), printed } as Scope<Variables>;
  };
}

function sectionOf(page: string, heading: string): string {
  const section = page.split(/^#+ /m).find((text) => text.startsWith(`${heading}\n`));
  assert.ok(section, `The page has no section "${heading}"`);
  return section;
}

function blocksOf(markdown: string): string[] {
  return codeBlocks(markdown).flatMap(({ fence, text }) => (fence.startsWith('ts') ? text : []));
}

function parse(source: string): Statement[] {
  const file = ts.createSourceFile('block.mts', source, ts.ScriptTarget.ESNext, true);
  return file.statements.map((node) => ({ text: node.getText(), names: namesOf(node) }));
}

function namesOf(node: ts.Node): string[] {
  if (ts.isIdentifier(node)) return [node.text];
  if (ts.isFunctionDeclaration(node) || ts.isBindingElement(node)) return namesOf(node.name!);
  if (ts.isObjectBindingPattern(node) || ts.isArrayBindingPattern(node))
    return node.elements.flatMap(namesOf);
  if (!ts.isVariableStatement(node)) return [];
  return node.declarationList.declarations.flatMap(({ name }) => namesOf(name));
}
