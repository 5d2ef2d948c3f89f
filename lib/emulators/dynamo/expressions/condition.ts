/**
 * Parses `ConditionExpression`, `FilterExpression` and `KeyConditionExpression`. It adds these
 * rules to `condition-grammar.ts`:
 *
 * ```
 * term = ( or ) | function | :value | path
 * list = ( term, … )
 * ```
 */
import { ConditionGrammar } from './condition-grammar.ts';
import type { Condition, Node, Operand } from './condition-nodes.ts';
import { ErrorRank, ExpressionReader } from './expression-reader.ts';
import type { Placeholders } from './placeholders.ts';

const keywords = ['AND', 'OR', 'NOT', 'BETWEEN', 'IN'];

/**
 * Parses a condition.
 * @param text The expression, or an already parsed condition, which is returned unchanged.
 * @throws {DynamoError} ValidationException
 */
export function readCondition(
  parameter: string,
  text: string | Condition,
  placeholders: Placeholders,
): Condition {
  if (typeof text !== 'string') return text;
  const reader = new ExpressionReader(parameter, text, placeholders);
  const condition = new ExpressionConditions(reader).readCondition();
  reader.finish();
  return condition;
}

class ExpressionConditions extends ConditionGrammar<ExpressionReader> {
  /**
   * The node inside the most recently parsed parentheses. It is kept to detect double parentheses,
   * as in `((a = b))`, which DynamoDB rejects.
   */
  private lastEnclosed: Node | null = null;

  protected readTerm(): Node {
    const { reader } = this;
    const node = reader.readEnclosed(() => this.readOr());
    if (node !== undefined) {
      if (node === this.lastEnclosed) {
        reader.deferError(ErrorRank.parentheses, 'The expression has redundant parentheses;');
      }
      this.lastEnclosed = node;
      return node;
    }
    if (reader.token.kind === ':') return reader.readValue();
    const isKeyword = keywords.includes(reader.token.text.toUpperCase());
    if (reader.token.kind === 'word' && isKeyword) throw reader.unexpected();
    return reader.isAtFunction ? this.readFunction() : reader.readPath();
  }

  protected readOptions(): readonly Operand[] {
    return this.reader.readArguments(this.readOperand);
  }

  private readFunction(): Node {
    const { reader } = this;
    reader.countOperator();
    const name = reader.take('word');
    return this.functionOf(name, reader.readArguments(this.readOperand), () => {
      const isUpdating = name === 'if_not_exists' || name === 'list_append';
      const problem = isUpdating
        ? 'The function is not allowed in a condition expression'
        : 'Invalid function name';
      reader.deferError(ErrorRank.functionName, `${problem}; function: ${name}`);
    });
  }

  protected deferError(problem: string, kind: 'operand' | 'misuse'): void {
    this.reader.deferError(
      kind === 'operand' ? ErrorRank.operand : ErrorRank.misusedFunction,
      problem,
    );
  }
}
