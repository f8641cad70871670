password: ENC[AES256_GCM,data:v1QTzbPxXbaW,iv:M3lenflgmLMH/vykS6WjnBITT55ZFdD8pro/FpfqR3A=,tag:VKAK0ffTz1bEXCVx5NDoaw==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA0VVRGc3ZUVkNmY2djTGRj
            NnBiSjdSM0tHS2NKTkpaRitTTDJBaVJMNkFvCkNBdlRKQXQ3U3pYeVJRRzV2NWRn
            TUt6RFZXdnhiKzNVa0szdXpIaVdLQzgKLS0tIGJGUmpQKzRvVExjZmRUV1lqQU9D
            U3g3WlhwS3JOMWw3di9VYnZ0STg5dlkKAD2cytgcpnuDilgavDdr+pkNNP+hWN1+
            684nX2rZo8MB8PqNPiuiJbE7ASjrlhHgcImefYJG6BTO6R9OCjVmow==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1w4ujves2uyg42r62fktcj7med8agc0r363tcp4hurqgryxquj9jsywf8jj
    lastmodified: "2027-01-03T09:08:55Z"
    mac: ENC[AES256_GCM,data:A5D3B7in5m+jgkWXQ60bFzAJZQkA3SSTeIoyA/gvfrk48qNEYbsBMWwXv3WkgrHTFQmfnC0gfmBtDrW4CnejuauZdyxQoL6pUc+ggZOPCkpJQbkZuIqWLtJK09CrVG9cWBn6lpTYJlEWq2hEiIJqZl4awNZknxTg14t9WcabhVU=,iv:LKkATRfNSgWO+QjBMMqdlR6k08DDyF08QPLixNoBE2Q=,tag:yqf1QaayP4tj9f4TGpYeuQ==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
