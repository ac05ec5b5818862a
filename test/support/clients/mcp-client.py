"""Calls tools with the official client of MCP, once for each way to connect, and prints what it got as JSON.

Standard input has {"url", "token", "calls"} or {"command", "calls"}. Each call is a name and its arguments.
"""

import asyncio
import json
import sys

import httpx2
from mcp import Client, StdioServerParameters
from mcp.client.streamable_http import streamable_http_client


async def use(task, mode):
    async with httpx2.AsyncClient(
        headers={"Authorization": f"Bearer {task.get('token')}"}, timeout=120, trust_env=False
    ) as http:
        if "url" in task:
            server = streamable_http_client(task["url"], http_client=http)
        else:
            server = StdioServerParameters(command=task["command"][0], args=task["command"][1:])
        async with Client(server, mode=mode) as client:
            tools = [tool.name for tool in (await client.list_tools()).tools]
            results = [await client.call_tool(name, arguments) for name, arguments in task["calls"]]
            return {
                "version": client.protocol_version,
                "tools": tools,
                "results": [{"isError": each.is_error, "data": each.content[1].text} for each in results],
            }


task = json.load(sys.stdin)
print(json.dumps([asyncio.run(use(task, mode)) for mode in ["legacy", "auto"]]))
