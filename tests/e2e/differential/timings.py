"""The order in which a client and an application act. The steps are the methods of play.Party.

"after:STEP" waits until the other party has finished that step. "pause" lets the proxy's short timers expire,
but no result depends on its length.
"""

import dataclasses

SEND = "send_head send_part send_rest"
READ = "read_head read_rest"


@dataclasses.dataclass(frozen=True)
class Timing:
    client: str
    application: str  # starts when the request headers have arrived
    needs: str = ""  # of the messages and versions; see cases.py
    weight: int = 1
    is_last: bool = False  # an HTTP/1 connection cannot be used afterwards


TIMINGS = {
    "plain": Timing(f"{SEND} {READ}", f"read_rest {SEND}", weight=30),
    "idle connection": Timing(f"pause {SEND} {READ}", f"read_rest {SEND}", weight=2),
    "stalled bodies": Timing(f"send_head send_part pause send_rest {READ}",
                             "read_rest send_head send_part pause send_rest", "upload download"),
    "slow upload": Timing(f"send_head after:read_head send_part after:read_part send_rest {READ}",
                          f"read_part read_rest {SEND}", "upload"),
    "slow download": Timing(f"{SEND} read_head read_part read_rest",
                            "read_rest send_head after:read_head send_part after:read_part send_rest",
                            "download"),
    "full duplex": Timing("send_head read_head send_part read_part send_rest read_rest",
                          "send_head read_part send_part read_rest send_rest", "upload download"),
    "100 Continue": Timing(f"send_head read_continue send_part send_rest {READ}",
                           f"send_continue read_rest {SEND}", "upload expect"),
    "100 Continue, not awaited": Timing(f"{SEND} {READ}", f"send_continue read_rest {SEND}", "upload expect"),
    "expectation rejected": Timing(f"send_head {READ} abort", f"{SEND} await_close",
                                   "upload expect delimited",
                                   is_last=True),
    "early response": Timing(f"{SEND} {READ}", f"{SEND} read_rest", "upload brief delimited"),
    "upload after the response": Timing(f"send_head send_part {READ} send_rest",
                                        f"read_part {SEND} read_rest",
                                        "upload delimited"),
    "client closes after its upload": Timing(f"{SEND} {READ} abort", f"{SEND} pause read_rest",
                                             "upload brief delimited http1-client", 3, is_last=True),
    "early response and close": Timing(f"send_head send_part {READ}", f"read_part {SEND} stop_reading",
                                       "upload close", is_last=True),
    "close during the upload": Timing(f"send_head try_sending {READ}", f"{SEND} stop_reading",
                                      "upload brief close delimited", is_last=True),
    "half-close": Timing(f"{SEND} half_close {READ}", f"read_rest after:half_close {SEND}",
                         "http1-client http1-application", 3, is_last=True),
    "response after a half-close": Timing(f"{SEND} half_close {READ}", f"read_rest await_close {SEND}",
                                          "http1-client http1-application", 3, is_last=True),
    "client leaves its upload": Timing("send_head send_part after:read_part abort", "read_part read_broken",
                                       "upload", is_last=True),
    "client leaves while waiting": Timing(f"{SEND} after:read_rest abort", "read_rest await_close",
                                          is_last=True),
    "client leaves its download": Timing(f"{SEND} read_head read_part abort",
                                         "read_rest send_head send_part await_close", "download",
                                         is_last=True),
    "application aborts": Timing(f"{SEND} read_head read_part read_broken",
                                 "read_rest send_head send_part after:read_part abort", "download delimited",
                                 is_last=True),
    "upgrade": Timing(f"{SEND} read_head write_tunnel half_close read_tunnel",
                      "read_rest send_head read_tunnel write_tunnel abort", "upgrade switch", 4,
                      is_last=True),
    "upgrade, application first": Timing(f"{SEND} read_head read_tunnel write_tunnel abort",
                                         "read_rest send_head write_tunnel half_close read_tunnel",
                                         "upgrade switch", 4, is_last=True),
    "upgrade declined": Timing(f"{SEND} {READ}", f"read_rest {SEND}", "upgrade"),
}
