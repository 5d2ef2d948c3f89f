/**
 * The parts of the documents that are made from the sources: error codes, options, limits, layers and
 * the names of messages. A part stands between `<!-- begin: name -->` and `<!-- end: name -->`.
 */
import fs from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import { type ErrorCode, errorCodes } from '../../../lib/errors.ts';
import { projectFolder, readText } from './project-files.ts';
import { layerTable } from './tidy-layers.ts';
import { parseSource, walk } from './tidy-sources.ts';

/** All documents, by their paths in the project. */
export const documents: readonly string[] = ['.', 'docs'].flatMap((folder) =>
  fs
    .readdirSync(path.join(projectFolder, folder))
    .filter((name) => name.endsWith('.md'))
    .map((name) => path.posix.join(folder, name)),
);

const parts: Readonly<Record<string, () => string>> = {
  background: () => memberTable('option', 'Background'),
  errors: errorSections,
  layers: layerTable,
  limits: () => memberTable('limit', 'Limits'),
  options: () => memberTable('option', 'ClusterOptions'),
};

/**
 * A document with all its made parts made anew.
 *
 * @throws {Error} if it asks for a part that does not exist, or a part has no end
 */
export function regenerate(document: string): string {
  const pattern = /(<!-- begin: (\w+) -->\n)(?:(?!<!-- begin)[\s\S])*?(<!-- end: \2 -->)/g;
  const openings = document.match(/<!-- begin: /g)?.length ?? 0;
  let replaced = 0;
  const result = document.replace(pattern, (_, begin: string, name: string, end: string) => {
    const make = parts[name];
    if (make === undefined) throw new Error(`there is no part ${name}`);
    replaced++;
    return `${begin}\n${make()}\n\n${end}`;
  });
  if (replaced !== openings) throw new Error('a part has no end');
  return result;
}

/** A section for each error code of `lib/errors.ts`, which `error.help` names. The advice is left to the error's message. */
function errorSections(): string {
  const { tree, text } = parseSource('lib/errors.ts', readText('lib/errors.ts'));
  const sections: string[] = [];
  walk(tree, (node) => {
    if (!ts.isPropertyAssignment(node) || !Object.hasOwn(errorCodes, node.name.getText())) return;
    const group = text.slice(node.pos, node.getStart(tree)).match(/^ *\/\/ (.+)$/m);
    if (group !== null) sections.push(`## ${group[1]}`);
    const name = node.name.getText() as ErrorCode;
    const { definite } = errorCodes[name];
    const certainty = { true: '', reads: '*Definite for reads.* ', false: '*Not definite.* ' };
    sections.push(`### ${name}`, `${certainty[`${definite}`]}${docOf(node)}`);
  });
  return sections.join('\n\n');
}

/** The members of an interface of `lib/config.ts`, from their docstrings or those of their types. */
function memberTable(head: string, interfaceName: string): string {
  const rows = configMembers(interfaceName).map(({ name, byDefault, meaning }) => [
    code(name),
    // `8388608 (8 MiB)` says the same twice.
    byDefault.replace(/^\d+ \((.+)\)$/, '$1'),
    meaning,
  ]);
  return table([head, 'default', 'meaning'], rows);
}

/** A member of an interface of `lib/config.ts` as its docstring has it. */
interface ConfigMember {
  readonly name: string;
  /** Empty if it says none. */
  readonly byDefault: string;
  readonly meaning: string;
}

/** The members of an interface of `lib/config.ts`, in order. */
export function configMembers(interfaceName: string): ConfigMember[] {
  const { tree } = parseSource('lib/config.ts', readText('lib/config.ts'));
  const types = tree.statements.filter(
    (node) => ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node),
  );
  const declared = types.find(({ name }) => name.text === interfaceName);
  if (declared === undefined || !ts.isInterfaceDeclaration(declared)) {
    throw new Error(`lib/config.ts has no interface ${interfaceName}`);
  }
  return declared.members.filter(ts.isPropertySignature).map((member) => {
    const typeText = member.type?.getText().replace(/ \| undefined$/, '') ?? '';
    const type = types.find(({ name }) => [name.text, `Given<${name.text}>`].includes(typeText));
    const tag = ts.getJSDocTags(member).find(({ tagName }) => tagName.text === 'default');
    const own = docOf(member);
    return {
      name: member.name.getText(),
      byDefault: textOf(tag?.comment),
      meaning: own === '' && type !== undefined ? docOf(type) : own,
    };
  });
}

function docOf(node: ts.Node): string {
  const [doc] = ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc);
  return textOf(doc?.comment);
}

function textOf(comment: ts.JSDoc['comment']): string {
  return ts.getTextOfJSDocComment(comment)?.replace(/\s+/g, ' ') ?? '';
}

function code(name: string): string {
  return `\`${name}\``;
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(head), `${'|-'.repeat(head.length)}|`, ...rows.map(line)].join('\n');
}

/** A code block of a document. */
interface CodeBlock {
  /** As it stands behind the opening fence. */
  readonly language: string;
  readonly text: string;
}

/** The code blocks of a document, in order. */
export function codeBlocks(document: string): CodeBlock[] {
  const blocks = document.matchAll(/^```(.*)\n([\s\S]*?)^```$/gm);
  return [...blocks].map(([, language, text]) => ({ language: language!, text: text! }));
}

/**
 * The TypeScript of a document as one program: the first block as it is, each other one in braces behind it, so that they may use
 * what the first declared. Imports of what is in `entries` become imports of what stands there.
 *
 * @returns an empty text if there is no TypeScript
 */
export function programOf(document: string, entries: Readonly<Record<string, string>>): string {
  const imports: string[] = [];
  const blocks = codeBlocks(document).filter(({ language }) => language === 'ts');
  const bodies = blocks.map(({ text }) =>
    text.replace(/^import [^;]*;\n/gm, (statement) => {
      imports.push(
        statement.replace(/'([^']+)'/, (_, name: string) => `'${entries[name] ?? name}'`),
      );
      return '';
    }),
  );
  const [first = '', ...others] = bodies;
  return [...imports, first, ...others.map((body) => `{\n${body}}\n`)].join('');
}

/** What the comments behind `console.log` say that a program prints, line by line. */
export function promisedLines(program: string): string[] {
  return [...program.matchAll(/^ *console\.log\(.*\); \/\/ (.*)$/gm)].map(([, line]) => line!);
}
