"""Recognise gzip, bz2, xz, zstd and zip by their first bytes, and unpack them in chunks.

The file sources use this for all input, whatever its name. No function holds a whole file in memory. The `name`
arguments only name the file in error messages.
"""

from __future__ import annotations

import sys
import zlib
from collections.abc import Iterator
from itertools import chain
from typing import IO, Any

from streamweave_lab.helpers.extras import needing

CHUNK_BYTES = 64 * 1024
"""The largest size of a chunk, in bytes."""
SIGNATURE_BYTES = 10
"""How many bytes `compression_of` needs."""

_SIGNATURES = {
    "gzip": (b"\x1f\x8b",),
    # "BZh", the level, and the mark of either the first block or the end of an empty file.
    "bz2": tuple(b"BZh%d%s" % (level, block) for level in range(1, 10) for block in (b"1AY&SY", b"\x17rE8P\x90")),
    "xz": (b"\xfd7zXZ\0",),
    "zstd": (b"\x28\xb5\x2f\xfd", b"\x50\x2a\x4d\x18"),  # pzstd begins with a frame to skip
    "zip": (b"PK\x03\x04", b"PK\x05\x06"),  # the second is an empty archive
}
_REMEDY = "copy or download it again"


class CutOffError(OSError):
    """A file ends too early. It may still be being written."""


def compression_of(head: bytes) -> str | None:
    """Return "gzip", "bz2", "xz", "zstd" or "zip" for a file that begins with `head`, or None."""
    return next((kind for kind, signatures in _SIGNATURES.items() if head.startswith(signatures)), None)


def recognise(chunks: Iterator[bytes]) -> tuple[str | None, Iterator[bytes]]:
    """Detect the compression of a stream. Return it, and an iterator over all chunks, from the first one on.

    This reads no more than it must, because a pipe may have no more yet.
    """
    head = b""
    for chunk in chunks:
        head += chunk
        if not any(signature.startswith(head) for signature in chain(*_SIGNATURES.values())):
            break
    return compression_of(head), chain([head] if head else [], chunks)


def unpack(chunks: Iterator[bytes], kind: str, name: object) -> Iterator[bytes]:
    """Yield the unpacked bytes of a gzip, bz2, xz or zstd file, or of HTTP's deflate.

    A file may consist of several compressed streams (members), with zeros between them. All are unpacked.

    Raises: OSError if the file is damaged or cut off, after yielding the bytes before the damage.
    """
    action = "gunzipped" if kind == "gzip" else f"unpacked as {kind}"
    failure = f"{name} cannot be {action}"
    padding = b"" if kind == "deflate" else b"\0"
    member = None  # the decompressor of the current member; None between two members
    for data in chunks:
        while True:
            if member is None:
                data = data.lstrip(padding)
                if not data:
                    break
                member = _decompressor(kind, name, data)
            try:
                content = member.decompress(data, CHUNK_BYTES)
            except Exception as error:  # each library has its own class
                raise OSError(f"{failure}: it is damaged ({error}); {_REMEDY}") from error
            if content:
                yield content
            data = getattr(member, "unconsumed_tail", b"")  # only zlib hands input back; the others buffer it
            if member.eof:
                data, member = member.unused_data, None
            elif not content and not data:
                break  # it needs the next chunk
    if member is not None:
        raise CutOffError(f"{failure}: it is cut off before its end; wait until it is written, or {_REMEDY}")


def _decompressor(kind: str, name: object, head: bytes) -> Any:
    """Return a new decompressor for a member that begins with `head`."""
    if kind == "deflate":  # some servers leave out zlib's header
        has_header = head[0] & 0xF == zlib.DEFLATED
        return zlib.decompressobj(zlib.MAX_WBITS if has_header else -zlib.MAX_WBITS)
    if kind == "gzip":
        return zlib.decompressobj(16 + zlib.MAX_WBITS)  # 16 selects the gzip header
    if kind == "bz2":
        import bz2

        return bz2.BZ2Decompressor()
    if kind == "xz":
        import lzma

        return lzma.LZMADecompressor()
    if sys.version_info >= (3, 14):
        from compression import zstd
    else:
        with needing(f"unpacking the zstd file {name}", "files"):
            from backports import zstd
    return zstd.ZstdDecompressor()


def is_hidden(name: str) -> bool:
    """Return whether a name in an archive or a bucket is not data: a dot file, a folder, or a tool's bookkeeping."""
    return any(part in ("", "__MACOSX", "_SUCCESS") or part[0] == "." for part in name.removeprefix("./").split("/"))


def is_workbook(file: IO[bytes]) -> bool:
    """Return whether a file that can seek is an Excel workbook, which is a zip file too. Leave it at its beginning."""
    import zipfile

    try:
        with zipfile.ZipFile(file) as archive:
            return "xl/workbook.xml" in archive.namelist()
    except zipfile.BadZipFile:
        return False
    finally:
        file.seek(0)


def unzip(file: IO[bytes], name: object) -> Iterator[bytes]:
    """Yield the content of the only file in a zip file. Hidden files and __MACOSX do not count.

    Raises: OSError if it is damaged or encrypted; ValueError if it has several files, or is a workbook.
    """
    import zipfile

    if is_workbook(file):
        raise ValueError(f"{name} is an Excel workbook; read it with connectors.XLSX")
    try:
        with zipfile.ZipFile(file) as archive:
            names = [each for each in archive.namelist() if not is_hidden(each)]
            if "mimetype" in names or "xl/workbook.bin" in names:
                raise ValueError(f"{name} is an OpenDocument or .xlsb file; save it as .xlsx or .csv")
            if len(names) > 1:
                listed = ", ".join(names[:5]) + (", …" if len(names) > 5 else "")
                raise ValueError(
                    f'{name} has {len(names)} files ({listed}); read one with the path "zip://{names[0]}::{name}", '
                    f'or all with "zip://**::{name}"'
                )
            if not names:
                raise ValueError(f"{name} is a zip file without files, except hidden ones")
            with archive.open(names[0]) as member:
                yield from iter(lambda: member.read(CHUNK_BYTES), b"")
    except (zipfile.BadZipFile, zlib.error, EOFError) as error:
        raise CutOffError(f"{name} cannot be unzipped: it is damaged or cut off ({error}); {_REMEDY}") from error
    except RuntimeError as error:  # a password, or a method that Python lacks
        raise OSError(f"{name} cannot be unzipped: {error}; unpack it with another program first") from error
