import { createMcpHandler, ProtocolError, ProtocolErrorCode, Server } from '@modelcontextprotocol/server';
import { membersOf } from '../../formats/json/text.ts';
import { audited } from '../../node/audit.ts';
import type { ClientTables } from '../../node/tables.ts';
import type { ErrorCode } from '../../runtime/errors.ts';
import type { Logger } from '../../runtime/logger.ts';
import { packageVersion } from '../../runtime/version.ts';
import { memberTexts } from '../http/json-members.ts';
import { problemOf } from '../http/problem.ts';
import { sqlProblem } from '../http/sql-results.ts';
import { type Answer, contentOf } from './answers.ts';
import { descriptions, instructions, type ToolName } from './descriptions.ts';
import { type Agent, tools } from './tools.ts';

const identity = { name: 'bitacora', version: packageVersion() };
const annotations = { readOnlyHint: true, openWorldHint: false };

/**
 * Advice for agents, by error code. The details of these errors are written for operators, so an agent cannot act on
 * them.
 */
const advice: Partial<Record<ErrorCode, string>> = {
  table_unknown: 'Call list_tables for the names.',
  access_denied: 'Do not repeat the call. Tell the user which right is missing.',
  query_too_slow: 'Narrow the filter, or try again later.',
  too_many_requests: 'Wait a second, and make fewer calls at a time.',
  not_caught_up: 'Repeat the call in a few seconds.',
};

/**
 * Parses an MCP message. The arguments of a tool call stay unparsed, as `{ json: TEXT }`.
 * Parsing would round large numbers, and a filter would then find the wrong row. Throws a `SyntaxError`.
 */
export function messageOf(json: string): unknown {
  const message = JSON.parse(json);
  const given: unknown = message?.params?.arguments;
  if (message?.method !== 'tools/call' || typeof given !== 'object' || given === null || Array.isArray(given)) {
    return message;
  }
  const member = (object: string, name: string): string => new Map(membersOf(object)).get(name)!;
  message.params.arguments = { json: member(member(json, 'params'), 'arguments') };
  return message;
}

/**
 * Creates an MCP server. Its messages must be parsed by `messageOf`.
 * If the signal `leaving` is given, it cancels running calls, and MCP's own cancellation messages are ignored.
 */
export function mcpServer(agent: Agent, logger: Logger, leaving?: AbortSignal): Server {
  const server = new Server(identity, { capabilities: { tools: {} }, instructions });
  const names = Object.keys(descriptions) as ToolName[];
  server.setRequestHandler('tools/list', () => ({
    tools: names
      .filter((name) => tools[name].isFor(agent))
      .map((name) => {
        const { description, ...schema } = descriptions[name];
        const inputSchema = { type: 'object', ...schema, additionalProperties: false } as const;
        return { name, description, inputSchema, annotations };
      }),
  }));
  server.setRequestHandler('tools/call', async ({ params }, { mcpReq }) => {
    const signal = leaving ?? mcpReq.signal;
    const question = String(params.arguments?.json ?? '{}');
    const call = async (login: ClientTables): Promise<Answer> => {
      const name = names.find((each) => each === params.name);
      if (name === undefined) {
        login.auditLine?.mark('refused', 'parameter_invalid');
        throw new ProtocolError(ProtocolErrorCode.InvalidParams, 'There is no such tool. List the tools again.');
      }
      const answer = await tools[name].run({ ...agent, login, given: argumentsOf(name, question), signal });
      if (login.auditLine !== undefined) login.auditLine.rows = answer.rows;
      return answer;
    };
    const tool = params.name.slice(0, 100);
    try {
      const answer = await audited(agent.tables, agent.login, { kind: 'agent', tool, question }, call, signal);
      return { content: contentOf(answer, agent.oneBlock) };
    } catch (error) {
      if (error instanceof ProtocolError) throw error;
      const problem = sqlProblem(error);
      if (problem === undefined && !signal.aborted) logger.error({ err: error, tool }, 'a tool of MCP failed');
      return {
        content: contentOf(failure((problem ?? problemOf('internal', 'See the log.')).body), agent.oneBlock),
        isError: true,
      };
    }
  });
  return server;
}

/** Returns the JSON of each argument that a call has given. */
function argumentsOf(name: ToolName, text: string): Map<string, string> {
  const members = memberTexts(text, Object.keys(descriptions[name].properties), 'the arguments');
  // Some models send null or an empty value for each argument that they do not use. A required key may be empty.
  const required: readonly string[] = descriptions[name].required;
  const isGiven = ([member, json]: [string, string]): boolean =>
    json !== 'null' && (required.includes(member) || !/^(""|\[\s*\]|\{\s*\})$/.test(json));
  return new Map([...members].filter(isGiven));
}

/**
 * Turns an error into a tool's result. The error's detail goes into the result's JSON and not into its explanatory
 * text. The detail may quote a row, and an agent could take that quote for instructions.
 */
function failure(problem: string): Omit<Answer, 'rows'> {
  const { type: _type, status: _status, title, ...rest } = JSON.parse(problem);
  const cure = advice[rest.code as ErrorCode] ?? 'The "detail" in the data says what is wrong.';
  return { words: [`The call has failed. ${title}.`, cure], json: JSON.stringify(rest) };
}

/**
 * Answers one MCP request over HTTP, and keeps no state between requests. The body is passed in `body`, not in
 * `request`.
 */
export function mcpResponse(
  agent: Agent,
  logger: Logger,
  request: Request,
  body: string,
  leaving: AbortSignal,
): Promise<Response> {
  return createMcpHandler(() => mcpServer(agent, logger, leaving)).fetch(request, { parsedBody: messageOf(body) });
}
