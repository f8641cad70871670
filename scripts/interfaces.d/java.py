"""Prints the changes in a report of japicmp that break compiled callers or their source, one in each line."""

import sys
from xml.etree import ElementTree


def report(element: ElementTree.Element, name: str) -> None:
    types = ", ".join(parameter.attrib["type"] for parameter in element.findall("parameters/parameter"))
    match element.tag:
        case "class":
            name = element.attrib["fullyQualifiedName"]
        case "constructor":
            name += f".new({types})"
        case "method":
            name += f".{element.get('name')}({types})"
        case "field":
            name += f".{element.get('name')}"
        case "compatibilityChange" if "false" in (element.get("binaryCompatible"), element.get("sourceCompatible")):
            print(f"{name}: {element.get('type')}")
    for child in element:
        report(child, name)


report(ElementTree.parse(sys.argv[1]).getroot(), "")
